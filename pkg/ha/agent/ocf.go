package agent

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The exit statuses of the OCF resource agent API 1.1.
const (
	success       = 0
	failed        = 1
	unimplemented = 3
	// notInstalled keeps the resource away from this host, and notConfigured from all hosts.
	notInstalled  = 5
	notConfigured = 6
	notRunning    = 7
)

// The defaults, which metadata.xml repeats.
const (
	defaultGrace = 2 * time.Minute
	defaultLimit = 10 * time.Minute
)

//go:embed metadata.xml
var metadata string

// Params holds the parameters of a resource. metadata.xml describes them.
type Params struct {
	Pool     string
	Config   string
	Devices  []string
	NFSLocks bool
	Grace    time.Duration
	// Limit is how long the action may take. It is a little below Pacemaker's timeout, so that the
	// agent can still report the cause.
	Limit time.Duration
}

func readParams(getenv func(string) string) (Params, error) {
	get := func(name string) string { return strings.TrimSpace(getenv("OCF_RESKEY_" + name)) }
	p := Params{Pool: get("pool"), Config: cmp.Or(get("config"), config.DefaultFile), Devices: input.List(get("devices")), Limit: defaultLimit}
	if milliseconds, ok := input.Int(get("CRM_meta_timeout")); ok && milliseconds > 0 {
		p.Limit = time.Duration(milliseconds) * time.Millisecond / 20 * 19
	}
	var ok bool
	if p.NFSLocks, ok = input.Bool(cmp.Or(get("nfs_locks"), "false")); !ok {
		return p, fmt.Errorf("the parameter nfs_locks must be %s", input.WantBool)
	}
	if p.Grace, ok = input.Duration(cmp.Or(get("grace"), defaultGrace.String())); !ok || p.Grace <= 0 {
		return p, fmt.Errorf("the parameter grace must be %s", input.WantDuration)
	}
	if p.Pool == "" || strings.ContainsAny(p.Pool, "/ ") || strings.HasPrefix(p.Pool, "-") {
		return p, errors.New("the parameter pool must be the name of a ZFS pool")
	}
	return p, nil
}

// Run runs an action and returns its exit status. The parameters come from getenv. a needs all fields
// but Params and Daemon. connect returns the daemon of a configuration file.
func Run(ctx context.Context, action string, getenv func(string) string, a Agent, connect func(configFile string) (Daemon, error), stdout, stderr io.Writer) int {
	exit := func(status int, err error) int {
		// Pacemaker shows a line with this prefix as the reason of the failure.
		_, _ = fmt.Fprintln(stderr, "ocf-exit-reason:"+volume.EscapeLine(err.Error())) // the status reports the failure anyway
		return status
	}
	if action == "meta-data" {
		if _, err := io.WriteString(stdout, metadata); err != nil {
			return exit(failed, err)
		}
		return success
	}
	var err error
	if a.Params, err = readParams(getenv); err != nil {
		return exit(notConfigured, err)
	}
	// A host without the pool must be able to say so, even if its configuration is broken.
	if a.Daemon, err = connect(a.Config); err != nil && (a.isImported() || action != "monitor" && action != "stop") {
		if a.isImported() {
			return exit(failed, err) // any other status would mean that the pool is not here
		}
		return exit(notInstalled, err)
	}
	ctx, cancel := context.WithTimeout(ctx, a.Limit)
	defer cancel()
	switch action {
	case "start":
		err = a.Start(ctx)
	case "stop":
		err = a.Stop(ctx)
	case "monitor":
		err = a.Monitor(ctx)
	case "validate-all":
	default:
		return exit(unimplemented, fmt.Errorf("the action %q is unknown: use start, stop, monitor, validate-all or meta-data", volume.Printable(action)))
	}
	switch {
	case errors.Is(err, ErrNotRunning):
		return notRunning
	case err != nil:
		return exit(failed, err)
	}
	return success
}
