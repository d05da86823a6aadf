package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/test/vm"
)

const nodeAddress = "192.0.2.2"

// commandTimeout allows for building a guest image.
const commandTimeout = 30 * time.Minute

// guest is the name of a running virtual machine.
type guest string

func (g guest) machine() vm.Guest { return vm.Guest{Name: string(g), Lifetime: 4 * time.Hour} }

func (g guest) output(ctx context.Context, argv ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	out, err := g.machine().Output(ctx, argv...)
	if err != nil {
		return "", fmt.Errorf("%s: %s: %w", g, strings.Join(argv, " "), err)
	}
	return out, nil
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
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	fio, err := p.node.machine().Cached(ctx, "fio")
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
			err := g.machine().Boot(ctx, append(flags[i], "--cached", "--share", fio)...)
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
		all = append(all, g.machine().Kill(context.WithoutCancel(ctx)))
	}
	return errors.Join(append(all, os.RemoveAll(p.network))...)
}
