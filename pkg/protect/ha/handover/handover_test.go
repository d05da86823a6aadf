package handover

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

type properties map[string]string

func (p properties) Properties(context.Context) (map[string]string, error) { return p, nil }

func (p properties) SetProperty(_ context.Context, name, value string) error {
	p[name] = value
	return nil
}

func TestAFaultMovesThePoolOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := properties{property: "written by hand"}
		for i, step := range []struct {
			after       time.Duration
			host, fault string
			unfit       error
			moves       bool
		}{
			{0, "b", "exports", errors.New("a is stale"), false},
			{0, "a", "exports", nil, true},
			{0, "a", "exports", nil, true}, // Pacemaker has not acted yet
			{50 * time.Minute, "b", "exports", nil, false},
			{50 * time.Minute, "b", "exports", nil, false},
			{0, "b", "pool", nil, true},
			{0, "a", "pool", nil, false},
			{61 * time.Minute, "a", "pool", nil, true},
		} {
			time.Sleep(step.after)
			j := Judge{step.host, cluster, func(context.Context) error { return step.unfit }}
			if err := j.Claim(t.Context(), step.fault); (err == nil) != step.moves {
				t.Errorf("step %d: %v", i, err)
			}
		}
	})
}
