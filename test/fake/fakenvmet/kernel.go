// Package fakenvmet models the kernel's NVMe target, device-mapper and the gate, with the restrictions of
// drivers/nvme/target/configfs.c and drivers/md. The contract of package nvmet also runs on the real kernel.
package fakenvmet

import (
	"context"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/datapath/export/nvmet"
	"github.com/tarn-csi/tarn/pkg/datapath/export/zvol"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev"
	"github.com/tarn-csi/tarn/pkg/linux/blockdev/mapper"
)

// Kernel is a storage host. Change its fields only between calls.
type Kernel struct {
	// HasAuthentication and HasMDTS select optional attributes.
	HasAuthentication, HasMDTS bool
	// MissingAddress cannot be bound.
	MissingAddress string
	// FirewallError makes closing a portal fail.
	FirewallError error
	// BeforeChange, if set, runs before each change. Its error replaces the change.
	BeforeChange func() error

	mu      sync.Mutex
	items   map[string]*item
	devices map[string]mapper.Device
	minors  uint32
	zvols   []string
	closed  map[netip.AddrPort]bool
}

// New returns a host with authentication.
func New() *Kernel {
	k := &Kernel{HasAuthentication: true}
	k.Reboot()
	return k
}

// Reboot drops everything but the zvols.
func (k *Kernel) Reboot() {
	k.items, k.devices, k.closed = map[string]*item{}, map[string]mapper.Device{}, map[netip.AddrPort]bool{}
	k.add("nvmet", "subsystems/", "hosts/", "ports/")
}

// Interfaces returns the exporter's view.
func (k *Kernel) Interfaces() nvmet.Kernel {
	return nvmet.Kernel{FS: tree{k}, Mapper: devices{k}, Firewall: firewall{k}, SourceAt: k.sourceAt, IsClaimed: func(string) bool { return false }}
}

const zvolMajor = 230

// Zvol returns the device at a link. Each link has a constant number.
func (k *Kernel) Zvol(link string, sizeBytes int64) zvol.Device {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.Contains(k.zvols, link) {
		k.zvols = append(k.zvols, link)
	}
	return zvol.Device{Major: zvolMajor, Minor: uint32(slices.Index(k.zvols, link)), SizeBytes: sizeBytes}
}

func (k *Kernel) sourceAt(_ context.Context, number string) (string, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	_, minor, err := blockdev.ParseNumber(number)
	return k.zvols[minor], err
}

func (k *Kernel) change(name string, fn func() error) (err error) {
	if k.BeforeChange != nil {
		err = k.BeforeChange()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		err = fn()
	}
	if err != nil {
		return &fs.PathError{Op: "change", Path: name, Err: err}
	}
	return nil
}

// Answer is the result of a node's attempt to reconnect.
type Answer string

// A node keeps its disk only after Retry and Served.
const (
	Retry    Answer = "connection refused"
	Rejected Answer = "unknown subsystem or host"
	NoDisk   Answer = "no namespace"
	Served   Answer = "served"
)

// Connect returns the answer to a node, and the size of a served disk.
func (k *Kernel) Connect(at netip.AddrPort, nqn, host, key string) (_ Answer, sizeBytes int64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	port, subsystem := k.listener(at.Addr().String(), fmt.Sprint(at.Port())), "nvmet/subsystems/"+nqn
	wanted := k.value("nvmet/hosts/" + host + "/dhchap_key")
	isAllowed := k.value(subsystem+"/attr_allow_any_host") == "1" || k.items[subsystem+"/allowed_hosts/"+host] != nil && (wanted == "" || wanted == key)
	switch namespace := k.items[subsystem+"/namespaces/1"]; {
	case port == "" || k.closed[at]:
		return Retry, 0
	case k.items[port+"/subsystems/"+nqn] == nil || !isAllowed:
		return Rejected, 0
	case namespace == nil || namespace.device == "":
		return NoDisk, 0
	default:
		return Served, int64(k.devices[namespace.device].Table.Sectors) * mapper.SectorBytes
	}
}

type firewall struct{ *Kernel }

func (f firewall) Close(at netip.AddrPort) error {
	return f.change(at.String(), func() error {
		f.closed[at] = f.closed[at] || f.FirewallError == nil
		return f.FirewallError
	})
}

func (f firewall) Open(at netip.AddrPort) error {
	return f.change(at.String(), func() error {
		delete(f.closed, at)
		return nil
	})
}

func (f firewall) IsClosed(at netip.AddrPort) (bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.closed[at], nil
}
