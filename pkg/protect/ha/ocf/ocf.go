// Package ocf has the parts of the OCF resource agent API 1.1 that Tarn's agents share.
package ocf

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The exit statuses of an action.
const (
	Success       = 0
	Failed        = 1
	Unimplemented = 3
	// NotInstalled keeps the resource away from this host, and NotConfigured from all hosts.
	NotInstalled   = 5
	NotConfigured  = 6
	NotRunning     = 7
	Promoted       = 8
	FailedPromoted = 9
)

const defaultLimit = 10 * time.Minute

// Call is one run of an agent.
type Call struct {
	Action         string
	Getenv         func(string) string
	Stdout, Stderr io.Writer
}

// Param returns a parameter of the resource.
func (c Call) Param(name string) string { return strings.TrimSpace(c.Getenv("OCF_RESKEY_" + name)) }

// Limit returns how long the action may take. It is a little below Pacemaker's timeout, so that the
// agent can still report the cause.
func (c Call) Limit() time.Duration {
	if milliseconds, ok := input.Int(c.Param("CRM_meta_timeout")); ok && milliseconds > 0 {
		return time.Duration(milliseconds) * time.Millisecond / 20 * 19
	}
	return defaultLimit
}

// Exit returns Success if err is nil. Otherwise it prints the reason for Pacemaker, and returns status.
func (c Call) Exit(status int, err error) int {
	if err == nil {
		return Success
	}
	_, _ = fmt.Fprintln(c.Stderr, "ocf-exit-reason:"+terminal.EscapeLine(err.Error())) // the status reports the failure anyway
	return status
}

// Describe answers the action meta-data.
func (c Call) Describe(metadata string) int {
	_, err := io.WriteString(c.Stdout, metadata)
	return c.Exit(Failed, err)
}

// Unknown answers an action that the agent lacks.
func (c Call) Unknown(known string) int {
	return c.Exit(Unimplemented, fmt.Errorf("the action %q is unknown: use %s, validate-all or meta-data", volume.Printable(c.Action), known))
}

// Await repeats an attempt until it succeeds. After the limit, it returns the last error that the
// limit did not cause.
func Await(ctx context.Context, limit time.Duration, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var last error
	for range (retry.Backoff{First: 100 * time.Millisecond, Max: time.Second}).Attempts(ctx) {
		err := attempt(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
	}
	return last
}
