// Package forward lets NFS mounts follow a pool to another host. A mount keeps its server's
// address for life, so each pool gets a node-local address. A rule in an nftables table
// forwards that address to the pool's host, or drops its packets while no host serves the
// pool. The rules stay in the kernel when the daemon exits.
package forward

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// repairInterval is the pause between two comparisons with the kernel's table.
const repairInterval = time.Second

// kernelAdvice is appended to errors from netfilter.
const kernelAdvice = "run Tarn with CAP_NET_ADMIN on a kernel that has the modules nf_tables, nft_nat, nft_chain_nat and nf_conntrack_netlink"

// A rule forwards the local address of a pool. Without a server, the rule drops the packets.
type rule struct {
	Pool   string     `json:"pool"`
	Local  netip.Addr `json:"local"`
	Server netip.Addr `json:"server,omitzero"`
}

func byLocal(a, b rule) int { return a.Local.Compare(b.Local) }

// Config holds the settings of a Table.
type Config struct {
	// Driver is the driver's name. Each driver on a node has its own table and addresses.
	Driver string
	// Node has the addresses to which the storage hosts export volumes.
	Node volume.NodeID
	// IPv4 and IPv6 are the networks from which the pools get their local addresses.
	IPv4, IPv6 netip.Prefix
	// RunDir is the directory for a copy of the rules. A reboot should clear this directory,
	// because a reboot also ends the mounts.
	RunDir string
	Log    logrus.FieldLogger
}

// Table keeps one rule for each pool that this node has mounted since it booted. It is safe
// for concurrent use.
type Table struct {
	cfg        Config
	name, file string
	logged     op.LogOnce
	// problems maps a pool to the error that keeps its traffic from being forwarded.
	problems sync.Map

	mu sync.Mutex
	// hosts maps each pool to the addresses of its current host.
	hosts map[string][]netip.AddrPort
	// rules is the wanted state, sorted by byLocal. applied lists the rules that are fully in
	// effect. saved lists the rules that are stored in the file.
	rules, applied, saved []rule
}

func tableName(driver string) string { return "tarn-nfs-" + driver }

// Open returns the driver's table, with the rules of an earlier run. It reads the rules from
// the kernel. If the kernel's ruleset has been flushed, it uses the copy in cfg.RunDir.
func Open(cfg Config) *Table {
	t := &Table{cfg: cfg, name: tableName(cfg.Driver), hosts: map[string][]netip.AddrPort{}}
	t.file = filepath.Join(cfg.RunDir, t.name+atomicfile.RecordSuffix)
	if _, err := atomicfile.ReadRecord(t.file, &t.saved); err != nil {
		cfg.Log.WithError(err).Warn("cannot read the copy of the NFS forwarding rules")
	}
	var err error
	if t.applied, err = readRules(t.name); err != nil {
		cfg.Log.WithError(err).Error("NFS volumes cannot follow their pools")
	}
	for _, r := range slices.Concat(t.applied, t.saved) {
		if r.Pool != "" && r.Local.IsValid() && t.ruleOf(r.Pool) == nil {
			t.rules = append(t.rules, r)
		}
	}
	slices.SortFunc(t.rules, byLocal)
	// A rule is saved only after its old connections are closed. Treat an unsaved rule as not
	// applied, so that the next sync closes those connections.
	t.applied = slices.DeleteFunc(t.applied, func(r rule) bool { return !slices.Contains(t.saved, r) })
	return t
}

// Follow implements attach.Follower. After Follow succeeds, no packet of the pool's mounts
// reaches another host, even on an established connection.
func (t *Table) Follow(pool string, addresses []netip.AddrPort) (err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hosts[pool] = addresses
	r := t.ruleOf(pool)
	if r == nil {
		return nil
	}
	r.Server, err = t.chooseServer(*r)
	return errors.Join(err, t.sync())
}

func (t *Table) ruleOf(pool string) *rule {
	if i := slices.IndexFunc(t.rules, func(r rule) bool { return r.Pool == pool }); i >= 0 {
		return &t.rules[i]
	}
	return nil
}

// Run restores rules and routes that another program has removed, and tests the rules, until ctx ends.
func (t *Table) Run(ctx context.Context) {
	var tests sync.WaitGroup
	defer tests.Wait()
	tests.Go(func() { t.watch(ctx) })
	for running := true; running; running = retry.Sleep(ctx, repairInterval) {
		t.mu.Lock()
		err := t.sync()
		t.mu.Unlock()
		if t.logged.IsNewError("repair", err) {
			t.cfg.Log.WithError(err).Error("cannot repair the NFS forwarding rules")
		}
	}
}

// sync makes the kernel match the wanted rules. The caller must hold t.mu.
func (t *Table) sync() error {
	if len(t.rules) == 0 {
		return nil
	}
	found, err := readRules(t.name)
	if err != nil {
		return err
	}
	t.applied = slices.DeleteFunc(t.applied, func(r rule) bool { return !slices.Contains(found, r) })
	var changed []rule
	for _, r := range t.rules {
		isNew := !slices.Contains(t.applied, r)
		if isNew {
			changed = append(changed, r)
		}
		if !r.Server.IsValid() {
			continue
		}
		// One unreachable server must not hold up the other pools.
		if err := setRoute(r, isNew); t.logged.IsNewError(r.Local.String(), err) {
			t.cfg.Log.WithError(err).Error("cannot route NFS traffic")
		}
	}
	if !slices.Equal(found, t.rules) {
		if err := writeRules(t.name, t.rules); err != nil {
			return err
		}
	}
	if err := t.reconnect(changed); err != nil {
		return err
	}
	t.applied = slices.Clone(t.rules)
	if err := t.save(); t.logged.IsNewError("save", err) {
		t.cfg.Log.WithError(err).Warn("cannot save a copy of the NFS forwarding rules")
	}
	return nil
}

// reconnect makes existing connections obey the changed rules.
func (t *Table) reconnect(changed []rule) error {
	for _, r := range changed {
		if err := deleteStaleFlows(r); err != nil {
			return fmt.Errorf("cannot delete conntrack entries: %w: %s", err, kernelAdvice)
		}
		log := t.cfg.Log.WithFields(logrus.Fields{"pool": r.Pool, "address": r.Local})
		if !r.Server.IsValid() {
			log.Info("holding NFS traffic")
			continue
		}
		log.WithField("server", r.Server).Info("forwarding NFS traffic")
		if err := abortSockets(r.Local); err != nil {
			log.WithError(err).Warn("cannot end the old NFS connection, so I/O may pause for two more minutes: use a kernel with CONFIG_INET_DIAG_DESTROY")
		}
	}
	return nil
}

func (t *Table) save() error {
	if slices.Equal(t.saved, t.rules) {
		return nil
	}
	content, err := atomicfile.EncodeRecord(t.rules)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(t.cfg.RunDir, 0o700); err != nil {
		return err
	}
	if err := atomicfile.Replace(t.file, content, 0o600); err != nil {
		return err
	}
	t.saved = slices.Clone(t.rules)
	return nil
}
