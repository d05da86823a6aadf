//go:build guest && long

package steps

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

// crashImage is the pool's disk as a power loss during a call would leave it.
type crashImage struct {
	call       call
	when, file string
}

// powerTour copies the disk of a live pool between the steps of calls, and then recovers from
// each copy. A copy lacks everything that the kernel had only in memory, including the keys.
type powerTour struct {
	*real
	t      *testing.T
	use    Use
	images []crashImage
	// copied is the disk's modification time at the last copy.
	copied time.Time
}

// After a power loss at any step, every volume has a usable key, a retry of the call succeeds,
// and the data is there.
func TestPowerLossAtEachStep(t *testing.T) {
	for _, u := range Uses {
		if !u.encrypted() {
			continue
		}
		t.Run(u.Name, func(t *testing.T) {
			p := &powerTour{real: newReal(t, u), t: t, use: u}
			for _, c := range newLifecycle(p.real, u).calls() {
				if c.name != "" {
					p.stepThrough(c)
					continue
				}
				p.must(p.run(c))
				if c.then != nil {
					p.must(c.then(t.Context()))
				}
			}
			for _, image := range p.images {
				if !t.Run(image.call.name+" "+image.when, func(t *testing.T) {
					p.t = t
					p.recoverFrom(image)
				}) {
					t.Log(realhost.Sh(t, "dmesg", "--level=alert,crit,err,warn"))
					return // later images would inherit the failure
				}
			}
		})
	}
}

func (p *powerTour) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *powerTour) run(c call) error {
	_, err := Tour{Timeout: 3 * time.Minute}.repeat(p.t.Context(), c)
	return err
}

func (p *powerTour) disk() string { return filepath.Join(p.pool.Dir, p.pool.Name+".img") }

func (p *powerTour) modified() time.Time {
	info, err := os.Stat(p.disk())
	p.must(err)
	return info.ModTime()
}

// stepThrough runs a call, and stops it before each step to copy the disk.
func (p *powerTour) stepThrough(c call) {
	p.copied = p.modified()
	before := len(p.images)
	p.must(p.Plan(Hang, 1))
	done := make(chan error, 1)
	go func() { done <- p.run(c) }()
	for {
		poll.Until(p.t, "the next step of "+c.name, func() bool { return p.Hit() || len(done) > 0 })
		if len(done) > 0 {
			break
		}
		p.copyDisk(c, fmt.Sprintf("before %.60s", p.steps()[0]))
		p.must(p.Plan(Hang, 1)) // a new plan releases this step
	}
	_, err := p.End(p.t.Context())
	p.must(errors.Join(<-done, err))
	p.copyDisk(c, "after the last step")
	if len(p.images) == before {
		p.t.Fatalf("%s has not changed the disk", c.name)
	}
}

// copyDisk adds an image unless the disk is unchanged. It repeats a copy during which ZFS wrote.
func (p *powerTour) copyDisk(c call, when string) {
	if p.modified().Equal(p.copied) {
		return
	}
	image := crashImage{c, when, fmt.Sprint(p.disk(), len(p.images))}
	poll.Until(p.t, "a copy of the idle disk", func() bool {
		p.copied = p.modified()
		realhost.Sh(p.t, "cp", p.disk(), image.file)
		return p.modified().Equal(p.copied)
	})
	p.images = append(p.images, image)
}

func (p *powerTour) recoverFrom(image crashImage) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 10*time.Minute)
	defer cancel()
	p.daemon.Kill()
	realhost.Unmounting(p.t, "zpool", "destroy", p.pool.Name)
	p.must(os.Rename(image.file, p.disk()))
	realhost.Sh(p.t, "zpool", "import", "-f", "-N", "-o", "cachefile=none", "-d", p.disk(), p.pool.Name)
	p.must(p.daemon.Start(ctx))
	p.must(p.Keys(ctx, "verify", allVolumes))
	p.must(p.run(image.call))
	p.must(p.Keys(ctx, "verify", id(image.call.volume)))
	if image.call.name != "CreateVolume" {
		p.wantPayload(p.pool.Parent() + "/" + image.call.volume)
	}
}

// wantPayload reads an unlocked dataset on the storage host.
func (p *powerTour) wantPayload(dataset string) {
	var path string
	if p.use.Block {
		path = realhost.Device(p.t, dataset)
	} else {
		path = p.t.TempDir()
		p.must(unix.Mount(dataset, path, "zfs", 0, "zfsutil"))
		defer func() { p.must(unix.Unmount(path, 0)) }()
	}
	if got, err := p.Read(path, p.use.Block, len(payload)); err != nil || !bytes.Equal(got, payload) {
		p.t.Fatalf("%s holds %q: %v", dataset, got, err)
	}
}
