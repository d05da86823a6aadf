package join

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

// SidecarDir is where tarn-sidecar@.service expects the programs.
const SidecarDir = "/usr/local/bin"

// images lists the sidecars, in the same versions as the manifests. Each image has its program
// in its root directory.
var images = []string{
	"registry.k8s.io/sig-storage/csi-provisioner:v6.4.0",
	"registry.k8s.io/sig-storage/csi-attacher:v4.13.0",
	"registry.k8s.io/sig-storage/csi-resizer:v2.3.0",
	"registry.k8s.io/sig-storage/csi-snapshotter:v8.7.0",
}

// Runner runs a command and returns its output.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// Start extracts each missing sidecar from its image into dir. It then enables and restarts
// the units of Tarn and the sidecars, so that they read the new credentials.
func Start(ctx context.Context, r Runner, dir string) error {
	units := []string{"tarn"}
	for _, image := range images {
		name, _, _ := strings.Cut(path.Base(image), ":")
		units = append(units, "tarn-sidecar@"+name)
		file := filepath.Join(dir, name)
		if _, err := os.Stat(file); err == nil {
			continue
		}
		if err := extract(ctx, r, image, file); err != nil {
			return fmt.Errorf("cannot extract %s from %s: %w: install podman or docker, or copy the program to %s, then run this command again", name, image, err, dir)
		}
	}
	for _, verb := range []string{"enable", "restart"} {
		if _, err := r.Run(ctx, run.Cmd{Tool: "systemctl", Args: append([]string{verb}, units...)}); err != nil {
			return fmt.Errorf("cannot %s the units: %w", verb, err)
		}
	}
	return atomicfile.SyncUnitLinks()
}

// extract copies a program from an image to file. It copies under a temporary name first, so
// that file is never incomplete.
func extract(ctx context.Context, r Runner, image, file string) error {
	tool := "podman"
	if _, err := exec.LookPath(tool); err != nil {
		tool = "docker"
	}
	out, err := r.Run(ctx, run.Cmd{Tool: tool, Args: []string{"create", image}})
	if err != nil {
		return err
	}
	container, partial := strings.TrimSpace(string(out)), file+".partial"
	_, err = r.Run(ctx, run.Cmd{Tool: tool, Args: []string{"cp", container + ":/" + filepath.Base(file), partial}})
	if err == nil {
		err = atomicfile.Rename(partial, file)
	}
	_, removeErr := r.Run(ctx, run.Cmd{Tool: tool, Args: []string{"rm", container}})
	return errors.Join(err, removeErr)
}
