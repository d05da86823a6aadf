package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
)

// The test installs one release and upgrades to another. hack/k8s/run builds both.
const firstVersion, nextVersion = "1.0.0", "1.0.1"

// releasedVersion is built from its own commit.
const releasedVersion = "0.6.0"

// release returns a step that replaces the image archive and the chart archive in the user's directory.
func (c *cluster) release(version string) act {
	return act{"files of release " + version, func(context.Context) (string, error) {
		for _, suffix := range []string{".oci.tar", ".tgz"} {
			name := "tarn-" + version + suffix
			if err := errors.Join(os.MkdirAll(c.userFile(""), 0o755), os.RemoveAll(c.userFile("tarn-"+firstVersion+suffix))); err != nil {
				return "", err
			}
			if err := os.Link(filepath.Join(c.built, "release-"+version, name), c.userFile(name)); err != nil {
				return "", err
			}
		}
		return "", c.linkReleaseFolder()
	}}
}

// linkReleaseFolder lets the manual's path build/release lead to the user's directory, which has the archives.
func (c *cluster) linkReleaseFolder() error {
	link := c.userFile("build/release")
	return errors.Join(os.MkdirAll(filepath.Dir(link), 0o755), os.RemoveAll(link), os.Symlink("..", link))
}
