package fakenode

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// Faults are the failures that a test can inject into the node itself.
type Faults struct {
	// FaultMode is what happens at side effect number FaultAt, counted from 1, or
	// at the TriggerCount-th side effect whose name starts with Trigger.
	FaultMode    Mode
	FaultAt      int
	Trigger      string
	TriggerCount int
	// Crashed is set by an injected crash. Every later side effect panics.
	Crashed bool

	// Busy holds the mount points that cannot be unmounted.
	Busy map[string]bool
	// IgnoreUnmount makes Unmount succeed without unmounting.
	IgnoreUnmount bool
	// UnmountBeforeBind names a mount that disappears just before the next Bind.
	UnmountBeforeBind string
	// If UnblockTool is set, mkfs and fsck send on ToolStarted and wait for UnblockTool.
	UnblockTool, ToolStarted chan struct{}
	// Unstuck releases the logouts of stuck devices when the test closes it.
	Unstuck chan struct{}
}

// Mode is a way to interrupt a side effect.
type Mode int

// A side effect can fail or crash the daemon, before or after it happens.
const (
	NoFault Mode = iota
	FailBefore
	FailAfter
	CrashBefore
	CrashAfter
)

// ErrInjected is the error of FailBefore and FailAfter.
var ErrInjected = errors.New("injected failure")

// crash is the panic value of CrashBefore and CrashAfter.
type crash struct{}

// Effect records and runs a side effect, and injects the fault that is due.
func (n *Node) Effect(what string, fn func() error) error {
	if n.Crashed {
		panic(crash{})
	}
	n.Effects = append(n.Effects, what)
	hit := n.FaultMode != NoFault && len(n.Effects) == n.FaultAt
	if n.FaultMode != NoFault && n.Trigger != "" && strings.HasPrefix(what, n.Trigger) {
		n.TriggerCount--
		hit = n.TriggerCount == 0
	}
	if hit && n.FaultMode == FailBefore {
		return fmt.Errorf("%s: %w", what, ErrInjected)
	}
	if hit && n.FaultMode == CrashBefore {
		n.Crashed = true
		panic(crash{})
	}
	err := fn()
	if hit && n.FaultMode == CrashAfter {
		n.Crashed = true
		panic(crash{})
	}
	if hit && n.FaultMode == FailAfter && err == nil {
		err = fmt.Errorf("%s: %w", what, ErrInjected)
	}
	return err
}

// blockTool blocks mkfs or fsck until UnblockTool is closed. The caller holds Mu.
func (n *Node) blockTool(ctx context.Context) error {
	if n.UnblockTool == nil {
		return nil
	}
	unblock, started := n.UnblockTool, n.ToolStarted
	n.Mu.Unlock()
	started <- struct{}{}
	defer n.Mu.Lock()
	select {
	case <-unblock:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// hang blocks until ctx ends, like a tool whose server is silent. The caller holds Mu.
func (n *Node) hang(ctx context.Context, tool string) error {
	n.Mu.Unlock()
	defer n.Mu.Lock()
	<-ctx.Done()
	return fmt.Errorf("%s: %w", tool, ctx.Err())
}
