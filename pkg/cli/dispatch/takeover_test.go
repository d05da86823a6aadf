package dispatch

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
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
			api.TakeOver.Handle(&calls, func(_ context.Context, r importing.Request, _ func(admin.None)) (importing.Answer, error) {
				if handle == "down" {
					return importing.Answer{}, errors.New(handle)
				}
				if r.Step == importing.Move {
					moved = "moved on " + name
				}
				return importing.Answer{Dataset: handle, Handle: handle}, nil
			})
			f.Hosts = append(f.Hosts, filesHost(name, &calls))
		}
		_, err := f.TakeOver(t.Context(), importing.Request{Step: importing.Move, GUID: c.guid})
		if got := fmt.Sprintf("%s %v", moved, err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}
