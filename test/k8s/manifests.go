package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// strict makes kubectl fail on unknown fields and on warnings such as API deprecations.
var strict = []string{"apply", "--validate=strict", "--warnings-as-errors"}

const deploy = "deploy/kubernetes"

// charts lists the chart's example values, grouped by installation.
var charts = []struct {
	name   string
	values []string
}{
	{"combined", []string{"combined"}},
	{"split", []string{"split-nfs", "split-iscsi"}},
	{"hosts", []string{"hosts"}},
}

// takesManifests applies and deletes every set of manifests.
func (c *cluster) takesManifests(ctx context.Context) error {
	if err := c.step(ctx, "unknown fields are refused", c.isStrict); err != nil {
		return err
	}
	overlays, err := folders(deploy + "/overlays")
	if err != nil {
		return err
	}
	for _, name := range overlays {
		if err := c.takes(ctx, "overlay "+name, c.overlay(name)); err != nil {
			return err
		}
	}
	components, err := folders(deploy + "/components")
	if err != nil {
		return err
	}
	for _, name := range components {
		if err := c.takes(ctx, "combined with "+name, c.component(name)); err != nil {
			return err
		}
	}
	for _, chart := range charts {
		err := c.step(ctx, "chart "+chart.name, func(ctx context.Context) (string, error) { return c.takesChart(ctx, chart.values) })
		if err != nil {
			return err
		}
	}
	return nil
}

// folders returns the names of the subdirectories of dir.
func folders(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// isStrict checks that the API server rejects an invalid built-in object and an invalid
// custom resource.
func (c *cluster) isStrict(ctx context.Context) (string, error) {
	for _, object := range []string{
		`{"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": "x"}, "spec": {"attachRequire": true}}`,
		`{"apiVersion": "snapshot.storage.k8s.io/v1", "kind": "VolumeSnapshotClass", "metadata": {"name": "x"}, "driver": "x", "deletionPolicy": "Delete", "attachRequire": true}`,
	} {
		_, err := c.feed(ctx, object, append(strict, "-f", "-")...)
		if err == nil {
			return "", errors.New("it was taken: " + object)
		}
		if !strings.Contains(err.Error(), `unknown field "`) {
			return "", err
		}
	}
	return "", nil
}

// overlay returns a function that yields the directory of a shipped overlay.
func (c *cluster) overlay(name string) func() (string, error) {
	return func() (string, error) { return filepath.Join(deploy, "overlays", name), nil }
}

// component returns a function that writes an overlay with the named component.
func (c *cluster) component(name string) func() (string, error) {
	return func() (string, error) {
		folder := c.path("kustomize-" + name)
		if err := os.MkdirAll(folder, 0o755); err != nil {
			return "", err
		}
		absolute, err := filepath.Abs(deploy)
		if err != nil {
			return "", err
		}
		tree, err := filepath.Rel(folder, absolute) // kustomize requires a relative path
		if err != nil {
			return "", err
		}
		text := fmt.Sprintf("resources: [%s/overlays/combined]\ncomponents: [%s/components/%s]\n", tree, tree, name)
		return folder, os.WriteFile(filepath.Join(folder, "kustomization.yaml"), []byte(text), 0o644)
	}
}

// takes applies a kustomization, deletes it and waits until its objects are gone.
func (c *cluster) takes(ctx context.Context, title string, write func() (string, error)) error {
	return c.step(ctx, title, func(ctx context.Context) (string, error) {
		folder, err := write()
		if err != nil {
			return "", err
		}
		out, err := c.kubectl(ctx, append(strict, "-k", folder)...)
		if err != nil {
			return "", err
		}
		_, err = c.kubectl(ctx, "delete", "-k", folder)
		return fmt.Sprintf("%d objects", strings.Count(out, "\n")), err
	})
}

// takesChart installs and removes one release per values file, in a namespace set up as in
// docs/install.md.
func (c *cluster) takesChart(ctx context.Context, values []string) (string, error) {
	text, err := c.output(ctx, filepath.Join(c.built, "chart"), values...)
	if err != nil {
		return "", err
	}
	if _, err := c.kubectl(ctx, "create", "namespace", "tarn"); err != nil {
		return "", err
	}
	if _, err := c.kubectl(ctx, "label", "namespace", "tarn", "pod-security.kubernetes.io/enforce=privileged"); err != nil {
		return "", err
	}
	out, err := c.feed(ctx, text, append(strict, "-f", "-")...)
	if err != nil {
		return "", err
	}
	if _, err := c.feed(ctx, text, "delete", "--ignore-not-found", "-f", "-"); err != nil {
		return "", err
	}
	_, err = c.kubectl(ctx, "delete", "namespace", "tarn")
	return fmt.Sprintf("%d objects", strings.Count(out, "\n")), err
}
