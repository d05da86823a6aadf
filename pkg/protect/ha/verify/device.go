package verify

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// device is the kernel's configuration of a DRBD device.
type device struct {
	minor                     int
	resource, disk, algorithm string
}

var settingLine = regexp.MustCompile(`(?m)^\s*(resource|verify-alg|device\s+minor|disk)[ \t]+"?([^\s";{]+)`)

// parseDevices returns the first devices in the output of `drbdsetup show`.
func parseDevices(text string, count int) ([]device, error) {
	devices := make([]device, count)
	var d device
	for _, m := range settingLine.FindAllStringSubmatch(text, -1) {
		switch m[1] {
		case "resource":
			d = device{resource: m[2]}
		case "verify-alg":
			d.algorithm = m[2]
		case "disk":
			if d.disk = m[2]; d.minor < count {
				devices[d.minor] = d
			}
		default:
			minor, err := strconv.ParseUint(m[2], 10, 20)
			if err != nil {
				return nil, fmt.Errorf("cannot parse the output of drbdsetup: %w", err)
			}
			d.minor = int(minor)
		}
	}
	if minor := slices.IndexFunc(devices, func(d device) bool { return d.resource == "" }); minor >= 0 {
		return nil, fmt.Errorf("drbd%d has no disk: see `tarn ha status`", minor)
	}
	return devices, nil
}

func (v Verifier) devices(ctx context.Context) ([]device, error) {
	if v.Volumes == 0 {
		return nil, nil
	}
	text, err := output(ctx, v.Runner, "drbdsetup", "show", "all")
	if err != nil {
		return nil, err
	}
	devices, err := parseDevices(text, v.Volumes)
	if err != nil {
		return nil, err
	}
	for _, d := range devices {
		if err := v.checkConfiguration(ctx, d); err != nil {
			return nil, err
		}
	}
	return devices, nil
}

// checkConfiguration returns nil if DRBD's files are valid, and have the kernel's verify-alg.
//
// The algorithm cannot be set for one run. The other host adopts a new algorithm, but ignores its
// removal, and then refuses the next connection (receive_SyncParam in drbd_receiver.c).
func (v Verifier) checkConfiguration(ctx context.Context, d device) error {
	command, err := output(ctx, v.Runner, "drbdadm", "--dry-run", "connect", d.resource)
	if err != nil {
		return err
	}
	if d.algorithm == "" || !slices.Contains(strings.Fields(command), "--verify-alg="+d.algorithm) {
		return fmt.Errorf("resource %s of DRBD lacks verify-alg: run `tarn ha setup` on both hosts", d.resource)
	}
	return nil
}
