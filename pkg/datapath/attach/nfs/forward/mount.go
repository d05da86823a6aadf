package forward

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
)

// Mount chooses the mount source for a target whose Pool is set, and calls mount with it. The
// callback must start mount(8) without switching goroutines, because only its own thread has
// the right host name (see nfs.WithOwnClient).
//
// The source normally contains the pool's local address. If the mount options, the kernel or the
// node's routes and firewall do not allow forwarding, the source contains target.Server instead.
// Mount returns fault.Unavailable while no host serves the pool.
func (t *Table) Mount(ctx context.Context, target attach.Target, options []string, mount func(source string) error) (err error) {
	var local netip.Addr
	if nfs.CanForward(options) {
		if local, err = t.workingAddress(ctx, target.Pool); err != nil {
			return fault.New(fault.Unavailable, "%w", err)
		}
	}
	if local.IsValid() {
		target.Server = local.String()
	}
	source, err := nfs.Source(target.Server, target.Share)
	if err != nil {
		return err
	}
	if !local.IsValid() {
		return mount(source)
	}
	// Without a client for each pool, the mounts of one pool would follow another pool.
	return nfs.WithOwnClient(t.clientName(target.Pool), func() error { return mount(source) })
}

// IsSource reports whether a source from the mount table is the share at the pool's local
// address.
func (t *Table) IsSource(pool, share, source string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.ContainsFunc(t.rules, func(r rule) bool {
		own, err := nfs.Source(r.Local.String(), share)
		return err == nil && r.Pool == pool && own == source
	})
}

// workingAddress returns the local address of a pool. If traffic cannot be forwarded, it returns
// the zero address and no error. The caller then mounts the server directly, which is better
// than failing.
func (t *Table) workingAddress(ctx context.Context, pool string) (netip.Addr, error) {
	r, err := t.ensureRule(pool)
	if err != nil {
		return netip.Addr{}, err
	}
	if r.Local.IsValid() {
		if err = t.test(ctx, r); err == nil || errors.Is(err, errMoved) {
			return r.Local, err
		}
	}
	t.cfg.Log.WithError(t.Problem(pool)).WithField("pool", pool).Error("mounting an NFS volume directly, so it will not follow its pool")
	return netip.Addr{}, nil
}

// ensureRule returns the rule of a pool, and adds it if necessary. If the kernel refuses a new
// rule, ensureRule stores the problem and returns the zero rule.
func (t *Table) ensureRule(pool string) (rule, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.hosts[pool]) == 0 {
		return rule{}, fmt.Errorf("cannot mount the volume: no storage host serves pool %s: run `tarn check` on a storage host", pool)
	}
	if r := t.ruleOf(pool); r != nil {
		_, err := t.chooseServer(*r)
		return *r, errors.Join(err, t.sync())
	}
	before := t.rules
	if err := t.add(pool); err != nil {
		t.rules = before
		t.setProblem(pool, err)
		return rule{}, nil
	}
	return *t.ruleOf(pool), nil
}

// add creates the rule of a pool.
func (t *Table) add(pool string) error {
	server, err := t.chooseServer(rule{Pool: pool})
	if err != nil {
		return err
	}
	local, err := t.newLocal(pool, server)
	if err != nil {
		return err
	}
	t.rules = append(slices.Clone(t.rules), rule{Pool: pool, Local: local, Server: server})
	slices.SortFunc(t.rules, byLocal)
	return t.sync()
}

// clientName returns the host name under which this node mounts a pool. The name has at most
// 64 bytes. It is the same after a reboot, so that the server frees the node's old locks.
func (t *Table) clientName(pool string) string {
	sum := sha256.Sum256([]byte(t.cfg.Node.Name + "/" + t.cfg.Driver + "/" + pool))
	return fmt.Sprintf("%.42s.tarn-%x", t.cfg.Node.Name, sum[:8])
}
