//go:build vm

package lab

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"github.com/tarn-csi/tarn/test/lab/inputs"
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

// SetUpOrReuse leaves a running cluster with DRBD and without volumes.
func (c *FailoverCluster) SetUpOrReuse() {
	setUp := func() {
		c.Install()
		c.SetUp()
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
		c.T.Log("reusing the disks in", saved)
		c.copyDisks(saved, c.Dir)
	case errors.Is(err, fs.ErrNotExist):
		setUp()
		c.Settle(c.First)
		// In a shutdown, one host would leave first, and its copy would be stale.
		c.OnEach("sync", c.Guests()...)
		c.Node.Must(c.Node.Machine().Kill(c.T.Context(), c.First.Machine(), c.Second.Machine()))
		c.Node.Must(errors.Join(os.RemoveAll(saved), os.MkdirAll(saved, 0o700)))
		c.copyDisks(c.Dir, saved)
		c.Node.Must(os.WriteFile(complete, nil, 0o600))
		c.T.Log("saved the disks in", saved)
	default:
		c.T.Fatal(err)
	}
	c.BootAll(c.Guests()...)
	c.Node.Sh(AwaitBoot)
	c.Settle(c.First)
	WaitReady(c.T, c.Storage, "")
}

// fingerprint returns a hash of the inputs of the setup. It covers the sources of Tarn's package and not the
// package itself, whose version changes with each commit.
func (c *FailoverCluster) fingerprint() string {
	checkout, err := inputs.Read(c.Node.Tree)
	c.Node.Must(err)
	files, err := checkout.Hash("test/lab")
	c.Node.Must(err)
	image, err := inputs.Images(c.EmptyRoot)
	c.Node.Must(err)
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, files, image, runtime.Version(), c.Installer, diskSettings, c.HostList())))
}

// copyDisks copies the disks and the shared directory of the stopped machines.
func (c *FailoverCluster) copyDisks(from, to string) {
	files := []string{"setup", c.RootFile(c.First), c.RootFile(c.Second), c.RootFile(c.Node)}
	for disk := range DisksPerHost {
		files = append(files, c.DiskFile(c.First, disk), c.DiskFile(c.Second, disk))
	}
	for _, file := range files {
		Output(c.T, "", "cp", "--archive", "--sparse=always", filepath.Join(from, filepath.Base(file)), to)
	}
	// A guest's first flush would otherwise wait for the whole copy, and could miss a timeout.
	Output(c.T, "", "sync", "--file-system", to)
}
