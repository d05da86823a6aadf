package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
)

var (
	// These two match lines of dpkg-query -W, which hack/vm/image-build keeps in the file versions.
	kernelVersion = regexp.MustCompile(`(?m)^linux-image-amd64\t(\S+)`)
	zfsVersion    = regexp.MustCompile(`(?m)^zfsutils-linux\t(\S+)`)

	kubernetesVersion = regexp.MustCompile(`(?m)^\tk8s\.io/kubernetes v(\S+)`)
)

// systems names the versions of Go, Linux, OpenZFS and Kubernetes with which a piece runs. Its tools must be built.
func (j job) systems(ctx context.Context, p piece) ([]string, error) {
	all := []string{"Go " + strings.TrimPrefix(runtime.Version(), "go")}
	if slices.Contains(p.tools, "k8s-programs") {
		version, err := findVersion(kubernetesVersion, filepath.Join(j.tree, "test/k8s/go.mod"))
		if err != nil {
			return nil, err
		}
		all = append(all, "Kubernetes "+version)
	}
	if !slices.Contains(p.tools, "vm-images") {
		return all, nil
	}
	for _, image := range p.images {
		system, err := j.guestSystem(ctx, image)
		if err != nil {
			return nil, err
		}
		all = append(all, system)
	}
	return all, nil
}

func (j job) guestSystem(ctx context.Context, image string) (string, error) {
	find := exec.CommandContext(ctx, "bash", "hack/vm/image", "--print")
	find.Dir, find.Env = j.tree, append(j.environment(), "TARN_IMAGE="+image)
	dir, err := find.Output()
	if err != nil {
		return "", fmt.Errorf("cannot find the image %s: %w", image, err)
	}
	packages := filepath.Join(strings.TrimSpace(string(dir)), "versions")
	kernel, err := findVersion(kernelVersion, packages)
	if err != nil {
		return "", err
	}
	zfs, err := findVersion(zfsVersion, packages)
	return fmt.Sprintf("%s with Linux %s and OpenZFS %s", image, kernel, zfs), err
}

func findVersion(line *regexp.Regexp, path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	match := line.FindSubmatch(text)
	if match == nil {
		return "", fmt.Errorf("%s has no line that matches %s", path, line)
	}
	return string(match[1]), nil
}
