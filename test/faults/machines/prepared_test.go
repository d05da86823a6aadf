//go:build vm

package machines

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
)

// preparedVariable names a directory that keeps the disks of a cluster with DRBD for later runs.
const preparedVariable = "TARN_PREPARED"

// nameSuffix separates the guests of concurrent runs. Prepared disks contain the host names, so their directory sets it.
func nameSuffix() int {
	if dir := os.Getenv(preparedVariable); dir != "" {
		return int(crc32.ChecksumIEEE([]byte(dir)) >> 12)
	}
	return os.Getpid()
}

// setUpOrReuse leaves a running cluster with DRBD and without volumes.
func (c *cluster) setUpOrReuse() {
	setUp := func() {
		c.install()
		c.setUp()
	}
	dir := os.Getenv(preparedVariable)
	if dir == "" {
		setUp()
		return
	}
	saved := filepath.Join(dir, "prepared-cluster")
	complete := filepath.Join(saved, c.fingerprint())
	switch _, err := os.Stat(complete); {
	case err == nil:
		c.t.Log("reusing the disks in", saved)
		c.copyDisks(saved, c.dir)
	case errors.Is(err, fs.ErrNotExist):
		setUp()
		c.settle(c.first)
		// In a shutdown, one host would leave first, and its copy would be stale.
		c.onEach("sync", c.guests()...)
		c.node.must(c.node.machine().Kill(c.t.Context(), c.first.machine(), c.second.machine()))
		c.node.must(errors.Join(os.RemoveAll(saved), os.MkdirAll(saved, 0o700)))
		c.copyDisks(c.dir, saved)
		c.node.must(os.WriteFile(complete, nil, 0o600))
		c.t.Log("saved the disks in", saved)
	default:
		c.t.Fatal(err)
	}
	c.bootAll(c.guests()...)
	c.node.sh(awaitBoot)
	c.settle(c.first)
	waitReady(c.t, c.storage, "")
}

// fingerprint returns a hash of the inputs of the setup.
func (c *cluster) fingerprint() string {
	packages, err := filepath.Glob(filepath.Join(c.node.root, packageFile))
	c.node.must(err)
	inputs := fmt.Appendln(nil, c.emptyRoot, c.installer, diskSettings+c.list())
	for _, file := range append(packages, filepath.Join(c.node.root, failoverPage)) {
		content, err := os.ReadFile(file)
		c.node.must(err)
		inputs = append(inputs, content...)
	}
	return fmt.Sprintf("%x", sha256.Sum256(inputs))
}

// copyDisks copies the disks and the shared directory of the stopped machines.
func (c *cluster) copyDisks(from, to string) {
	files := []string{"setup", c.rootFile(c.first), c.rootFile(c.second), c.rootFile(c.node)}
	for disk := range disksPerHost {
		files = append(files, c.diskFile(c.first, disk), c.diskFile(c.second, disk))
	}
	for _, file := range files {
		output(c.t, "", "cp", "--archive", "--sparse=always", filepath.Join(from, filepath.Base(file)), to)
	}
	// A guest's first flush would otherwise wait for the whole copy, and could miss a timeout.
	output(c.t, "", "sync", "--file-system", to)
}
