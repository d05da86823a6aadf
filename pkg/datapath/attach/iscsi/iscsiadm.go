package iscsi

import (
	"context"
	"errors"
	"os/exec"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// These are the exit codes of iscsiadm. See iscsiadm(8) and include/iscsi_err.h in
// open-iscsi.
const (
	exitSessionNotFound = 2
	exitConnection      = 4
	exitLogin           = 5
	exitDatabase        = 6
	exitTimeout         = 8
	exitInternal        = 9
	exitLogout          = 10
	exitPDUTimeout      = 11
	exitNoTransport     = 12
	exitSessionExists   = 15
	exitDaemonDied      = 18
	exitFatalLogin      = 19
	exitNoDaemon        = 20
	exitNoObjects       = 21
	exitSysfsLookup     = 22
	exitAuthorization   = 24
	exitNotConnected    = 32
)

// iscsiadm runs iscsiadm(8) and masks secrets in its error output. args must not contain
// secrets.
func (a *Attacher) iscsiadm(ctx context.Context, secrets []string, args ...string) error {
	if err := a.lock.await(ctx, a.proc); err != nil {
		return err
	}
	_, err := a.run.Run(ctx, run.Cmd{Tool: "iscsiadm", Args: args, Secrets: secrets})
	if run.ExitCode(err) < 0 {
		// A killed iscsiadm can leave the database locked, which would block every iscsiadm command
		// on this node. Remove such a stale lock now.
		err = errors.Join(err, a.lock.await(context.WithoutCancel(ctx), a.proc))
	}
	if code := run.ExitCode(err); code == exitDaemonDied || code == exitNoDaemon {
		return a.explainNoDaemon(err)
	}
	return err
}

// classifyError adds a fault kind and an explanation to an iscsiadm error. The second
// argument describes the action that failed.
func classifyError(err error, what string) error {
	if isContextError(err) {
		return err
	}
	if errors.Is(err, exec.ErrNotFound) {
		return fault.New(fault.Unavailable, "this node cannot use iSCSI: %w", run.MissingError("iscsiadm"))
	}
	switch run.ExitCode(err) {
	case exitNoDaemon:
		return fault.New(fault.Unavailable, "%s: iscsid is not running (%s): %w", what, distro.OfHost().StartISCSID(), err)
	case exitDaemonDied:
		return fault.New(fault.Unavailable, "%s: iscsid has exited or failed to start (read `journalctl -u iscsid`): %w", what, err)
	case exitAuthorization:
		return fault.New(fault.Precondition,
			"%s: the target refused this node because the volume is not published to this initiator name or the CHAP credentials differ: %w", what, err)
	case exitFatalLogin:
		return fault.New(fault.Precondition,
			"%s: the target failed mutual CHAP authentication or has been removed: %w", what, err)
	case exitDatabase:
		return fault.New(fault.Unavailable, "%s: open-iscsi cannot use its database (check the database with `iscsiadm -m node`): %w", what, err)
	case exitLogin:
		return fault.New(fault.Unavailable, "%s: the portal has no such target, or the server closed the connection: %w", what, err)
	case exitConnection, exitTimeout, exitPDUTimeout, exitNoTransport:
		return fault.New(fault.Unavailable, "%s: cannot connect to the portal: %w", what, err)
	}
	return fault.New(fault.Unavailable, "%s: %w", what, err)
}

// isContextError reports whether err comes from an expired or cancelled context.
func isContextError(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled)
}
