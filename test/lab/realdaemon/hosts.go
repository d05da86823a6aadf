package realdaemon

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/test/poll"
)

// These are settings for a daemon with the pool p. With OneHost, it serves a directory, and accepts routers. TwoHosts
// adds a host that can get the pool, and whose directory is at SecondDirectory.
const (
	OneHost         = "hostName: first\nhosts:\n- {name: first, address: " + Address + ", pools: [{name: p}]}\n"
	TwoHosts        = OneHost + "- {name: second, address: " + Address + ", directoryPort: 9816, routerPort: 9817, pools: [{name: p}]}\n"
	SecondDirectory = Address + ":9816"
)

// Configure appends settings to the file that Args names, or else to a new file.
func (d *Daemon) Configure(settings string) error {
	if !slices.Contains(d.Args, "--config") {
		d.Args = append(d.Args, "--config", filepath.Join(d.Dir, "tarn.yaml"))
	}
	file := d.Args[slices.Index(d.Args, "--config")+1]
	d.isFirstHost = d.isFirstHost || strings.Contains(settings, OneHost)
	old, err := os.ReadFile(file)
	if os.IsNotExist(err) {
		err = os.MkdirAll(d.Dir, 0o755)
	}
	return cmp.Or(err, os.WriteFile(file, fmt.Appendf(old, "\n%s", settings), 0o600))
}

// awaitCertificate waits until a running daemon with a list of hosts has issued its own certificate.
func (d *Daemon) awaitCertificate(ctx context.Context) error {
	return poll.Wait(ctx, "the host's certificate", func() error {
		_, err := os.Stat(filepath.Join(d.Dir, "state", "identity-host.json"))
		return err
	})
}

// Admit lets a stopped node or router join by a token of this running host.
func (d *Daemon) Admit(ctx context.Context, machine *Daemon, role, name string) error {
	root, err := Root()
	if err := cmp.Or(err, machine.Configure("stateDir: "+filepath.Join(machine.Dir, "state"))); err != nil {
		return err
	}
	token, err := d.Command(ctx, "machines", "invite", name, "--role", role, "--at", Address+":9812")
	if err != nil {
		return err
	}
	file := machine.Args[slices.Index(machine.Args, "--config")+1]
	join := exec.CommandContext(ctx, cmp.Or(machine.CommandBinary, filepath.Join(root, "bin", "tarn")), "join", "--start=false", "--config", file, token)
	if out, err := join.CombinedOutput(); err != nil {
		return fmt.Errorf("tarn join: %w: %s", err, out)
	}
	return nil
}
