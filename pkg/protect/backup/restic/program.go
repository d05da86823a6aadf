package restic

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

const (
	howToGet       = "install restic 0.17.1 or later from your distribution or https://restic.net, or set backup.restic to its path"
	versionTimeout = time.Minute
	// ignoreDevices is needed because each ZFS snapshot has a new device number, which would store every directory again.
	ignoreDevices = "RESTIC_FEATURES=device-id-for-hardlinks"
)

type version [3]int

func (v version) String() string        { return fmt.Sprintf("%d.%d.%d", v[0], v[1], v[2]) }
func (v version) before(w version) bool { return slices.Compare(v[:], w[:]) < 0 }

// parseVersion reads the output of `restic version`. Version 0.17.1 completed the exit codes.
func parseVersion(text string) (v version, err error) {
	if _, err := fmt.Sscanf(text, "restic %d.%d.%d", &v[0], &v[1], &v[2]); err != nil {
		return v, fmt.Errorf("cannot find restic's version in %.40q: %s", text, howToGet)
	}
	if v.before(version{0, 17, 1}) {
		return v, fmt.Errorf("restic %s is too old: %s", v, howToGet)
	}
	return v, nil
}

// Program is restic's executable. It is safe for concurrent use.
type Program struct {
	path string
	// dir holds the executable under name, as seen from root. It is nil if Find saw no such file.
	// A descriptor of the file itself would give the process a number as its name.
	dir  *os.File
	name string
	root os.FileInfo

	lock    chan struct{} // guards the fields below
	checked os.FileInfo
	version version
	// features has the variables that the executable has accepted.
	features []string
}

// Find returns the program at path, or the one in PATH if path is empty. Call it before a chroot.
// A static executable then remains usable, and a path that is missing now refers to the new root.
func Find(path string) *Program {
	p := &Program{path: cmp.Or(path, "restic"), lock: make(chan struct{}, 1)}
	file, err := filepath.EvalSymlinks(path)
	if err != nil || !filepath.IsAbs(path) {
		return p
	}
	if p.root, err = os.Stat("/"); err != nil {
		return p
	}
	if dir, err := os.Open(filepath.Dir(file)); err == nil {
		p.dir, p.name = dir, filepath.Base(file)
	}
	return p
}

// Version returns a version such as "0.20.0", or an error if restic is missing or too old.
// After a success, it starts another process only if the executable has changed.
func (p *Program) Version(ctx context.Context, runner *run.Runner) (string, error) {
	_, v, err := p.command(ctx, runner)
	if err != nil {
		return "", err
	}
	return v.String(), nil
}

// command returns a command without arguments for a supported restic.
func (p *Program) command(ctx context.Context, runner *run.Runner) (run.Cmd, version, error) {
	cmd, file, err := p.locate()
	if err != nil {
		return cmd, version{}, fmt.Errorf("cannot find the program %s: %s", p.path, howToGet)
	}
	select {
	case p.lock <- struct{}{}:
		defer func() { <-p.lock }()
	case <-ctx.Done():
		return cmd, version{}, ctx.Err()
	}
	if os.SameFile(file, p.checked) && file.ModTime().Equal(p.checked.ModTime()) {
		cmd.Env = append(cmd.Env, p.features...)
		return cmd, p.version, nil
	}
	text, features, err := askVersion(ctx, runner, cmd)
	if err != nil {
		return cmd, version{}, cmp.Or(ctx.Err(), fmt.Errorf("cannot run %s: %s: %s", p.path, shorten(err.Error()), howToGet))
	}
	v, err := parseVersion(string(text))
	if err == nil {
		p.checked, p.version, p.features = file, v, features
	}
	cmd.Env = append(cmd.Env, features...)
	return cmd, v, err
}

// askVersion also finds out whether restic has the feature of ignoreDevices. restic plans to remove that feature, and
// refuses each command that names an unknown one.
func askVersion(ctx context.Context, runner *run.Runner, cmd run.Cmd) (text []byte, features []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	cmd.Args = []string{"version"}
	withFeature := cmd
	withFeature.Env = append(slices.Clone(cmd.Env), ignoreDevices)
	if text, err = runner.Run(ctx, withFeature); err == nil || !strings.Contains(err.Error(), "unknown feature flag") {
		return text, []string{ignoreDevices}, err
	}
	text, err = runner.Run(ctx, cmd)
	return text, nil, err
}

func (p *Program) locate() (cmd run.Cmd, file os.FileInfo, err error) {
	cmd = run.Cmd{Tool: "restic", Env: []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C"}}
	root, err := os.Stat("/")
	if err != nil {
		return cmd, nil, err
	}
	if p.dir != nil && !os.SameFile(root, p.root) {
		cmd.Path, cmd.ExtraFiles = "/proc/self/fd/3/"+p.name, []*os.File{p.dir}
		file, err = os.Stat(fmt.Sprintf("/proc/self/fd/%d/%s", p.dir.Fd(), p.name))
	} else if cmd.Path, err = exec.LookPath(p.path); err == nil {
		file, err = os.Stat(cmd.Path)
	}
	return cmd, file, err
}
