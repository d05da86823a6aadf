package mount

import (
	"context"
	"errors"
	"os/exec"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// Check runs "e2fsck -p" on an unmounted ext filesystem. Like "fsck -a", this command makes
// only safe automatic repairs. Check does nothing for XFS, because the kernel replays the
// XFS journal during the mount.
//
// Check returns fault.Precondition if the filesystem needs a manual fsck. It returns
// fault.Unavailable if the device is unreadable or e2fsck is missing.
func (f *Filesystems) Check(ctx context.Context, device, fsType string) error {
	if !strings.HasPrefix(fsType, "ext") {
		return nil
	}
	if err := checkDevice(device); err != nil {
		return err
	}
	out, err := f.run.Run(ctx, run.Cmd{Tool: "e2fsck", Args: []string{"-p", device}})
	// The exit code of e2fsck(8) is a bit mask. The values 1 (errors corrected) and 2 (reboot
	// needed if mounted) mean success. The values 4 (errors remain), 8 (operational error) and
	// 16 (usage error) mean failure.
	code := run.ExitCode(err)
	switch {
	case err == nil, code > 0 && code < 4:
		return nil
	case isContextError(err):
		return err
	case errors.Is(err, exec.ErrNotFound):
		return fault.New(fault.Unavailable, "cannot check %s: %w", device, err)
	}
	if strings.Contains(run.Stderr(err)+string(out), "Input/output error") {
		return fault.New(fault.Unavailable, "cannot read %s to check it before mounting: %w", device, err)
	}
	return fault.New(fault.Precondition, "cannot repair %s automatically (run fsck by hand): %w: %s", device, err, lastLine(out))
}

// lastLine returns the last line of a tool's output. e2fsck prints its summary on that line.
func lastLine(out []byte) string {
	text := strings.TrimSpace(string(out))
	if n := strings.LastIndexByte(text, '\n'); n >= 0 {
		text = text[n+1:]
	}
	return text
}
