// Package handover decides whether a fault of the active host is worth a move. It does not move the
// pool: the resource agent reports the fault, and Pacemaker acts.
package handover

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// property holds the kind of the last fault, the host that gave up the pool, and a time.
	property = "tarn-last-fault"
	// memory is how long a fault must be gone before it moves the pool again. It outlasts the longest start.
	memory = time.Hour
)

// Pacemaker is implemented by pacemaker.Client.
type Pacemaker interface {
	Properties(ctx context.Context) (map[string]string, error)
	SetProperty(ctx context.Context, name, value string) error
}

// Judge runs on the active host.
type Judge struct {
	Host      string
	Pacemaker Pacemaker
	// CheckStandby returns the reason why the other host cannot take over, or nil.
	CheckStandby func(context.Context) error
}

// Claim returns nil if the pool should move because of a fault, and otherwise the reason why it stays.
// A fault that has followed the pool to this host does not move it back.
func (j Judge) Claim(ctx context.Context, fault string) error {
	properties, err := j.Pacemaker.Properties(ctx)
	if err != nil {
		return err
	}
	record := func(host string) error {
		return j.Pacemaker.SetProperty(ctx, property, strings.Join([]string{fault, host, time.Now().UTC().Format(time.RFC3339)}, " "))
	}
	if last := strings.Fields(properties[property]); len(last) == 3 && last[0] == fault && last[1] != j.Host {
		if seen, err := time.Parse(time.RFC3339, last[2]); err == nil && time.Since(seen).Abs() < memory {
			return errors.Join(fmt.Errorf("the fault has followed it from %s", last[1]), record(last[1]))
		}
	}
	if err := j.CheckStandby(ctx); err != nil {
		return err
	}
	return record(j.Host)
}
