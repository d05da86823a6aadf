// Package fakestream simulates a ZFS pool for the tests of replication. It models snapshots, clones, keys and
// resumable streams, but neither space nor mounts. The scenarios in pkg/protect/replica also run on real ZFS.
package fakestream

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// counter provides GUIDs and transaction groups.
var counter atomic.Int64

// node is a dataset or a snapshot.
type node struct {
	// name is the short name of a snapshot, and the full name of a dataset.
	name       string
	guid, txg  int64
	properties map[string]string
	data       string
	// version changes with each write.
	version int64

	// of and isDeferred belong to a snapshot.
	of         *node
	isDeferred bool
	fault      Fault

	snapshots []*node
	bookmarks []*node
	origin    *node
	isDisk    bool
	// key is set on an encryption root. isKeyLoaded is true from its creation until UnloadKey.
	key         []byte
	isKeyLoaded bool
	token       string
	// base is the GUID of the newest snapshot at the start of a receive.
	base int64
}

func newNode(name string, settings []zfs.Setting) *node {
	n := &node{name: name, guid: counter.Add(1), txg: counter.Add(1), version: counter.Add(1), properties: map[string]string{}}
	for _, s := range settings {
		n.properties[s.Name] = s.Value
	}
	return n
}

func (n *node) fullName() string {
	if n.of != nil {
		return n.of.name + "@" + n.name
	}
	return n.name
}

// previous returns the snapshot before a dataset or snapshot, or nil.
func (n *node) previous() *node {
	dataset, i := n, len(n.snapshots)
	if n.of != nil {
		dataset, i = n.of, slices.Index(n.of.snapshots, n)
	}
	if i == 0 {
		return dataset.origin
	}
	return dataset.snapshots[i-1]
}

func (n *node) isWritten() bool { return n.previous() == nil || n.previous().version != n.version }

// root returns the dataset that is not a clone, and from which n derives.
func (n *node) root() *node {
	if n = cmp.Or(n.of, n); n.origin != nil {
		return n.origin.root()
	}
	return n
}

// Pool implements replica.ZFS. Package zfs documents the methods.
type Pool struct {
	// NoRoom names a dataset that cannot get a snapshot.
	NoRoom string
	// IsFull refuses the bookmarks of BookmarkEach.
	IsFull bool
	// Unsafe is the result of CheckEncryptedStreams, and Mounted that of Mounts.
	Unsafe  error
	Mounted map[string]string
	// Properties is the result of PoolProperties.
	Properties map[string]string

	around   atomic.Value
	guid     int64
	mu       sync.Mutex
	datasets []*node
}

// New returns a pool with only its root dataset.
func New(name string) *Pool {
	p := &Pool{Properties: map[string]string{"feature@encryption": "enabled"}, guid: counter.Add(1), datasets: []*node{newNode(name, nil)}}
	p.SetAround(func(_ string, do func() error) error { return do() })
	return p
}

// Around wraps a command. It can fail the command before or after do.
type Around func(command string, do func() error) error

// SetAround wraps all later commands.
func (p *Pool) SetAround(fn Around) { p.around.Store(fn) }

func (p *Pool) run(ctx context.Context, command string, do func() error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return p.around.Load().(Around)(command, func() error {
		p.mu.Lock()
		defer p.mu.Unlock()
		return do()
	})
}

// with runs a command on an existing dataset or snapshot.
func (p *Pool) with(ctx context.Context, verb, name string, do func(*node) error) error {
	return p.run(ctx, verb+" "+name, func() error {
		if n := p.find(name); n != nil {
			return do(n)
		}
		return fmt.Errorf("%s %s: %w", verb, name, zfs.ErrNotExist)
	})
}

func (p *Pool) all() (list []*node) {
	for _, d := range p.datasets {
		list = append(append(list, d), d.snapshots...)
	}
	return list
}

func (p *Pool) find(name string) *node {
	of, short, isSnapshot := zfs.CutSnapshot(name)
	named := func(list []*node, name string) *node {
		if i := slices.IndexFunc(list, func(n *node) bool { return n.name == name }); i >= 0 {
			return list[i]
		}
		return nil
	}
	d := named(p.datasets, of)
	if d != nil && isSnapshot {
		return named(d.snapshots, short)
	}
	return d
}

func (p *Pool) clones(snapshot *node) (names []string) {
	for _, d := range p.datasets {
		if d.origin == snapshot {
			names = append(names, d.name)
		}
	}
	return names
}

// Write replaces the data of a dataset. It is not a command.
func (p *Pool) Write(dataset, data string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.find(dataset)
	d.data, d.version = data, counter.Add(1)
}

// Read returns the data of a dataset or snapshot, or "". It is not a command.
func (p *Pool) Read(name string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return cmp.Or(p.find(name), &node{}).data
}

// Peek is like Get, but is not a command. The result is empty if the dataset is missing.
func (p *Pool) Peek(name string) zfs.Dataset {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := p.find(name); n != nil {
		return p.describe(n)
	}
	return zfs.Dataset{}
}
