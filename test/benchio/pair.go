package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

const nodeAddress = "192.0.2.2"

const (
	// commandTimeout allows for building a guest image.
	commandTimeout = 30 * time.Minute
	guestSeconds   = "14400"
)

// output runs a command on the host.
func output(ctx context.Context, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var stderr bytes.Buffer
	c := exec.CommandContext(ctx, argv[0], argv[1:]...)
	c.Stderr = &stderr
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(argv, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// guest is the name of a running virtual machine.
type guest string

func (g guest) output(ctx context.Context, argv ...string) (string, error) {
	return output(ctx, slices.Concat([]string{"hack/vm/exec", string(g), "--"}, argv)...)
}

// step runs a function of steps.sh.
func (g guest) step(ctx context.Context, name string, args ...string) (string, error) {
	return g.output(ctx, slices.Concat([]string{"test/benchio/steps.sh", name}, args)...)
}

// do is like step for a function that prints no result.
func (g guest) do(ctx context.Context, name string, args ...string) error {
	_, err := g.step(ctx, name, args...)
	return err
}

// pair is a storage host and a node, which both run Tarn.
type pair struct {
	storage, node guest
	// network is the directory of the guests' sockets.
	network string
	booted  []guest
}

// newPair returns a pair that the caller must stop, even after an error.
func newPair(ctx context.Context) (p *pair, err error) {
	p = &pair{storage: guest(fmt.Sprint("storage-", os.Getpid())), node: guest(fmt.Sprint("node-", os.Getpid()))}
	if p.network, err = os.MkdirTemp("", "benchio"); err != nil {
		return p, err
	}
	if err := p.boot(ctx); err != nil {
		return p, err
	}
	key, err := p.storage.step(ctx, "start_storage")
	if err != nil {
		return p, err
	}
	return p, p.node.do(ctx, "start_node", key)
}

func (p *pair) boot(ctx context.Context) error {
	fio, err := output(ctx, "hack/vm/fio")
	if err != nil {
		return err
	}
	guests := []guest{p.storage, p.node}
	// The storage host has enough memory to cache all files, and to offer NFS requests of 1 MiB.
	flags := [][]string{{"--memory", "6144", "--disk", "8G", "--net", p.network + ":1"}, {"--net", p.network + ":2"}}
	var boots errgroup.Group
	isUp := make([]bool, len(guests))
	for i, g := range guests {
		boots.Go(func() error {
			common := []string{"hack/vm/run", "--name", string(g), "--daemon", "--cached", "--cpus", "1", "--share", fio, "--timeout", guestSeconds}
			_, err := output(ctx, slices.Concat(common, flags[i])...)
			isUp[i] = err == nil
			return err
		})
	}
	err = boots.Wait()
	for i, g := range guests {
		if isUp[i] {
			p.booted = append(p.booted, g)
		}
	}
	return err
}

func (p *pair) stop(ctx context.Context) error {
	var all []error
	for _, g := range p.booted {
		_, err := output(context.WithoutCancel(ctx), "hack/vm/stop", "--kill", string(g))
		all = append(all, err)
	}
	return errors.Join(append(all, os.RemoveAll(p.network))...)
}
