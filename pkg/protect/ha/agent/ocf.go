package agent

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/ocf"
)

// defaultGrace is repeated in metadata.xml.
const defaultGrace = 2 * time.Minute

//go:embed metadata.xml
var metadata string

// Params holds the parameters of a resource. metadata.xml describes them.
type Params struct {
	Pool     string
	Config   string
	Devices  []string
	NFSLocks bool
	Grace    time.Duration
	// Limit is how long the action may take.
	Limit time.Duration
}

// volumes returns the number of DRBD devices if `tarn ha setup` has chosen them, and otherwise 0.
func (p Params) volumes() int {
	if slices.Equal(p.Devices, drbd.Devices(len(p.Devices))) {
		return len(p.Devices)
	}
	return 0
}

func readParams(call ocf.Call) (Params, error) {
	get := call.Param
	p := Params{Pool: get("pool"), Config: cmp.Or(get("config"), config.DefaultFile), Devices: input.List(get("devices")), Limit: call.Limit()}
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

// Run runs an action and returns its exit status. a needs all fields but Params and Daemon. connect
// returns the daemon of a configuration file, even if that file is broken.
func Run(ctx context.Context, call ocf.Call, a Agent, connect func(configFile string) Daemon) int {
	if call.Action == "meta-data" {
		return call.Describe(metadata)
	}
	var err error
	if a.Params, err = readParams(call); err != nil {
		return call.Exit(ocf.NotConfigured, err)
	}
	a.Daemon = connect(a.Config)
	ctx, cancel := context.WithTimeout(ctx, a.Limit)
	defer cancel()
	switch call.Action {
	case "start":
		err = a.Start(ctx)
	case "stop":
		err = a.Stop(ctx)
	case "monitor":
		err = a.Monitor(ctx)
	case "validate-all":
		return call.Exit(ocf.NotInstalled, a.Daemon.ConfigError())
	default:
		return call.Unknown("start, stop, monitor")
	}
	if errors.Is(err, ErrNotRunning) {
		return ocf.NotRunning
	}
	return call.Exit(ocf.Failed, err)
}
