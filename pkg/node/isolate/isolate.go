// Package isolate keeps the pods of a node from connecting to the storage hosts' servers. NFS trusts a
// client's address, and most network plugins give the node's address to the traffic of its pods.
//
// The package keeps one nftables table for each driver, which stays in the kernel when the daemon exits.
// It does not filter the node's own traffic, which includes that of pods in the host's network.
package isolate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
)

const (
	// repairInterval is the pause between two comparisons with the kernel's table.
	repairInterval = time.Second
	// lookupInterval is the pause between two lookups of the hosts' names.
	lookupInterval, lookupTimeout = time.Minute, 3 * time.Second
)

// Servers stands for each of the ports on each of the hosts. A host is an address, a network or a DNS name.
type Servers struct {
	Hosts []string
	Ports []uint16
	// AlwaysClosed adds to the ports of Config.AlwaysClosed.
	AlwaysClosed []uint16
}

// Config holds the settings of a Table.
type Config struct {
	Driver string
	// Enabled closes the ports of all Servers, except to the sources in Allow.
	Enabled bool
	Allow   []netip.Prefix
	// HasNetworkPolicy is true if the network plugin keeps the pods out too, so that a gap in the rules does not matter.
	HasNetworkPolicy bool
	// AlwaysClosed lists ports that neither Enabled nor Allow affects, for a protocol without authentication.
	AlwaysClosed []uint16
	// NodeAddresses and NodeNetworks identify the interfaces that lead to other nodes.
	NodeAddresses []netip.Addr
	NodeNetworks  []netip.Prefix
	// RunDir is a directory that a reboot clears.
	RunDir string
	// StateDir keeps the rules for Restore.
	StateDir string
	Log      logrus.FieldLogger
}

// State lists the gaps in a node's isolation.
type State struct {
	// Err is the reason why rules are missing.
	Err error
	// Bypass names a network plugin whose traffic can avoid the rules.
	Bypass  string
	Allowed []netip.Prefix
}

// Table keeps the rules of one driver. It is safe for concurrent use.
type Table struct {
	cfg    Config
	state  atomic.Pointer[State]
	logged op.LogOnce

	mu                  sync.Mutex
	networks            map[netip.Prefix]bool
	ports, alwaysClosed map[uint16]bool
	// names has the result of each name's last lookup.
	names map[string]error
	// written is the last policy, and dump is its form in the kernel.
	written policy
	dump    []string
}

func tableName(driver string) string { return "tarn-pods-" + driver }

// marker returns a file that exists while the table may exist. A node without it never calls nftables,
// because any call loads kernel modules.
func (c Config) marker() string { return filepath.Join(c.RunDir, tableName(c.Driver)) }

// Open returns the driver's table. The rules of an earlier run apply until the first call of Protect.
// If the settings close no port, Open removes those rules and returns nil.
func Open(cfg Config) *Table {
	if !cfg.Enabled && len(cfg.AlwaysClosed) == 0 {
		if err := remove(cfg); err != nil {
			cfg.Log.WithError(err).Error("cannot remove the rules that isolate pods")
		}
		return nil
	}
	if !cfg.Enabled {
		cfg.Allow = nil
	}
	t := &Table{cfg: cfg, networks: map[netip.Prefix]bool{}, ports: map[uint16]bool{}, alwaysClosed: map[uint16]bool{}, names: map[string]error{}}
	t.state.Store(&State{})
	return t
}

func remove(cfg Config) error {
	isMissing := func(file string) bool { _, err := os.Stat(file); return errors.Is(err, fs.ErrNotExist) }
	if isMissing(cfg.marker()) && isMissing(cfg.bootFile()) { // Restore creates no marker
		return nil
	}
	if err := writeTable(tableName(cfg.Driver), nil); err != nil {
		return err
	}
	return errors.Join(atomicfile.Remove(cfg.bootFile()), atomicfile.Remove(cfg.marker()))
}

// State returns the result of the last Protect. It does not block.
func (t *Table) State() State { return *t.state.Load() }

// Protect adds servers for the life of the Table, and updates the kernel. It reports a failure in State and in the log.
// If pods can still connect although Config.Enabled is set, it also returns the cause and the remedy.
func (t *Table) Protect(ctx context.Context, s Servers) (gap error) {
	for _, host := range s.Hosts {
		if isNewName := t.addHost(host); isNewName {
			t.lookUp(ctx, host)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, port := range s.Ports {
		t.ports[port] = true
	}
	for _, port := range slices.Concat(t.cfg.AlwaysClosed, s.AlwaysClosed) {
		t.alwaysClosed[port] = true
	}
	links, err := readLinks()
	if err == nil {
		err = t.sync(t.policy(links))
	}
	state := State{Allowed: t.cfg.Allow}
	if !t.cfg.HasNetworkPolicy {
		state.Err, state.Bypass = err, findBypass(links, os.DirFS("/"))
		gap = state.gap()
		for _, name := range slices.Sorted(maps.Keys(t.names)) { // a volume's own server is always an address
			state.Err = errors.Join(state.Err, t.names[name])
		}
	}
	if old := t.state.Swap(&state); state.Bypass != "" && state.Bypass != old.Bypass {
		t.cfg.Log.WithField("plugin", state.Bypass).Error("the network plugin can bypass the isolation of pods")
	}
	if err = cmp.Or(state.Err, err); t.logged.IsNewError("rules", err) {
		t.cfg.Log.WithError(err).Error("cannot isolate pods")
	}
	if !t.cfg.Enabled {
		return nil
	}
	return gap
}

// policyAdvice is the remedy for a gap that Tarn cannot close.
const policyAdvice = "deny the storage ports in a policy of the network plugin, and then set isolation.networkPolicy: true for the nodes"

func (s State) gap() error {
	switch {
	case s.Bypass != "":
		return fmt.Errorf("%s can forward the traffic of pods past Tarn's rules: %s", s.Bypass, policyAdvice)
	case s.Err != nil:
		return fmt.Errorf("%w, or %s", s.Err, policyAdvice)
	}
	return nil
}

// Run adds the current servers, and restores rules that another program has changed, until ctx ends.
func (t *Table) Run(ctx context.Context, current func() Servers) {
	var lookups sync.WaitGroup
	defer lookups.Wait()
	lookups.Go(func() {
		for retry.Sleep(ctx, lookupInterval) {
			t.mu.Lock()
			names := maps.Clone(t.names)
			t.mu.Unlock()
			for name := range names {
				t.lookUp(ctx, name)
			}
		}
	})
	for retry.Sleep(ctx, repairInterval) {
		_ = t.Protect(ctx, current()) // State and the log have the gap
	}
}

func (t *Table) addHost(host string) (isNewName bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if a, err := netip.ParseAddr(host); err == nil {
		t.networks[only(a)] = true
	} else if p, err := netip.ParsePrefix(host); err == nil {
		t.networks[p] = true
	} else if _, isKnown := t.names[host]; !isKnown {
		return host != ""
	}
	return false
}

func (t *Table) lookUp(ctx context.Context, name string) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", name)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.names[name] = err
	for _, a := range addresses {
		t.networks[only(a)] = true
	}
}

func only(a netip.Addr) netip.Prefix { return netip.PrefixFrom(a.Unmap(), a.Unmap().BitLen()) }

func (t *Table) policy(links []link) policy {
	closed := slices.Sorted(maps.Keys(t.alwaysClosed))
	p := policy{
		hosts: slices.SortedFunc(maps.Keys(t.networks), netip.Prefix.Compare),
		ports: closed, alwaysClosed: closed, allow: t.cfg.Allow,
	}
	if t.cfg.Enabled {
		p.ports = append(slices.Sorted(maps.Keys(t.ports)), p.ports...)
	}
	p.classify(links, t.cfg.NodeAddresses, t.cfg.NodeNetworks)
	return p
}

// sync writes the table if the policy or the kernel's table has changed.
func (t *Table) sync(p policy) error {
	name, isSame := tableName(t.cfg.Driver), reflect.DeepEqual(p, t.written)
	if found, err := dumpTable(name); err != nil || isSame && slices.Equal(found, t.dump) {
		return err
	}
	if err := errors.Join(os.MkdirAll(t.cfg.RunDir, 0o700), os.WriteFile(t.cfg.marker(), nil, 0o600)); err != nil {
		return err
	}
	chains := p.chains()
	if err := writeTable(name, chains); err != nil {
		return err
	}
	found, err := dumpTable(name)
	if err != nil {
		return err
	}
	if len(found) != 1+countRules(chains) {
		return fmt.Errorf("another program is changing the nftables table %s", name)
	}
	t.written, t.dump = p, found
	if isSame {
		t.cfg.Log.WithField("table", name).Warn("restored the rules that isolate pods")
		return nil
	}
	t.cfg.Log.WithFields(logrus.Fields{"hosts": p.hosts, "ports": p.ports, "allow": p.allow}).Info("isolating pods")
	if err := t.cfg.saveForBoot(p); err != nil {
		t.cfg.Log.WithError(err).Error("cannot store the rules that isolate pods for the next boot")
	}
	return nil
}

// HasRules reports whether the kernel has rules of a driver.
func HasRules(driver string) (bool, error) {
	found, err := dumpTable(tableName(driver))
	return len(found) > 1, err
}
