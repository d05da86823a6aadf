package dispatch

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/dispatch/hostapi"
	"github.com/tarn-csi/tarn/pkg/takeover"
)

func TestAnImportNeverGuessesTheHost(t *testing.T) {
	for _, c := range []struct{ a, b, guid, want string }{
		{"", "b/v", "", "moved on b <nil>"},
		{"a/v", "b/v", "", "both have"},
		{"down", "b/v", "", "cannot search"},
		{"down", "b/v", "7", "moved on b <nil>"},
		{"", "", "", "importFrom"},
		{"", "a/v", "", "of another pool"},
	} {
		var f Fleet
		var moved string
		for name, handle := range map[string]string{"a": c.a, "b": c.b} {
			var calls admin.Server
			hostapi.TakeOver.Handle(&calls, func(_ context.Context, r takeover.Request, _ func(admin.None)) (takeover.Answer, error) {
				if handle == "down" {
					return takeover.Answer{}, errors.New(handle)
				}
				if r.Step == takeover.Move {
					moved = "moved on " + name
				}
				return takeover.Answer{Dataset: handle, Handle: handle}, nil
			})
			f.Hosts = append(f.Hosts, filesHost(name, &calls))
		}
		_, err := f.TakeOver(t.Context(), takeover.Request{Step: takeover.Move, GUID: c.guid})
		if got := fmt.Sprintf("%s %v", moved, err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
