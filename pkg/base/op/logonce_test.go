package op

import (
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func TestLogOnceReportsALastingErrorOnce(t *testing.T) {
	var once LogOnce
	for i, step := range []struct {
		subject string
		err     error
		want    bool
	}{
		{"a", nil, false},
		{"a", errors.New("full"), true},
		{"a", errors.New("full"), false},
		{"b", errors.New("full"), true},
		{"a", nil, false},
		{"b", errors.New("full"), false},
		{"a", errors.New("full"), true},
		{"a", fault.New(fault.Busy, "for 1s"), true},
		{"a", fault.New(fault.Busy, "for 2s"), false},
	} {
		if got := once.IsNewError(step.subject, step.err); got != step.want {
			t.Errorf("step %d: got %v for %s: %v", i, got, step.subject, step.err)
		}
	}
}

func TestRetainResetsTheOtherSubjects(t *testing.T) {
	var once LogOnce
	once.Changed("kept", "")
	once.Changed("gone", "")
	once.Retain(map[string]bool{"kept": true})
	if kept, gone := once.Changed("kept", ""), once.Changed("gone", ""); kept || !gone {
		t.Errorf("changed: kept %v, gone %v", kept, gone)
	}
}
