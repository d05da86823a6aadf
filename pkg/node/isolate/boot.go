package isolate

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
)

// This file carries the rules over a reboot, because a kubelet can start pods before the daemon runs.

const bootPrefix = "isolation-"

func (c Config) bootFile() string {
	return filepath.Join(c.StateDir, bootPrefix+c.Driver+atomicfile.RecordSuffix)
}

// bootRecord is the stored form of a policy. A pod writes it, and a package of another version can read it,
// so the only allowed change is a new optional field.
type bootRecord struct {
	Driver       string         `json:"driver"`
	StateDir     string         `json:"stateDir"`
	Hosts        []netip.Prefix `json:"hosts"`
	Allow        []netip.Prefix `json:"allow,omitempty"`
	Ports        []uint16       `json:"ports"`
	AlwaysClosed []uint16       `json:"alwaysClosed,omitempty"`
	IsHost       bool           `json:"isHost,omitempty"`
	MachineLinks []string       `json:"machineLinks,omitempty"`
	SharedLinks  []string       `json:"sharedLinks,omitempty"`
	Nodes        []bootNetwork  `json:"nodes,omitempty"`
}

type bootNetwork struct {
	Link    string       `json:"link"`
	Network netip.Prefix `json:"network"`
}

func (c Config) saveForBoot(p policy) error {
	r := bootRecord{
		Driver: c.Driver, StateDir: c.StateDir, Hosts: p.hosts, Allow: p.allow, Ports: p.ports, AlwaysClosed: p.alwaysClosed,
		IsHost: p.isHost, MachineLinks: p.machineLinks, SharedLinks: p.sharedLinks,
	}
	for _, n := range p.nodes {
		r.Nodes = append(r.Nodes, bootNetwork{n.link, n.network})
	}
	text, err := atomicfile.EncodeRecord(r)
	if err := cmp.Or(err, atomicfile.MkdirAll(c.StateDir, 0o700)); err != nil {
		return err
	}
	return atomicfile.Replace(c.bootFile(), text, 0o600)
}

func (r bootRecord) policy() policy {
	p := policy{
		hosts: r.Hosts, allow: r.Allow, ports: r.Ports, alwaysClosed: r.AlwaysClosed,
		isHost: r.IsHost, machineLinks: r.MachineLinks, sharedLinks: r.SharedLinks,
	}
	for _, n := range r.Nodes {
		p.nodes = append(p.nodes, attachedNetwork{n.Link, n.Network})
	}
	return p
}

// Forget keeps the next boot from restoring a driver's rules. The kernel's rules stay until then.
func Forget(stateDir, driver string) error {
	return atomicfile.Remove(Config{Driver: driver, StateDir: stateDir}.bootFile())
}

// Restore writes the last rules of each driver whose state directory matches a pattern of filepath.Match. The
// rules match interfaces by name, so the interfaces need not exist yet.
func Restore(stateDirs string) error {
	records, err := readBootRecords(stateDirs)
	for _, r := range records {
		if failure := writeTable(tableName(r.Driver), r.policy().chains()); failure != nil {
			err = errors.Join(err, fmt.Errorf("cannot restore the rules of %s: %w", r.Driver, failure))
		}
	}
	return err
}

// readBootRecords omits the copies of state directories, because no daemon would ever remove their records.
func readBootRecords(stateDirs string) (list []bootRecord, _ error) {
	files, err := filepath.Glob(Config{Driver: "*", StateDir: stateDirs}.bootFile())
	for _, file := range files {
		var r bootRecord
		if _, failure := atomicfile.ReadRecord(file, &r); failure != nil {
			err = errors.Join(err, fmt.Errorf("cannot read %s: %w", file, failure))
		} else if isSameFile(filepath.Dir(file), r.StateDir) {
			list = append(list, r)
		}
	}
	return list, err
}

func isSameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}
