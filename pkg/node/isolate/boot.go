package isolate

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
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
		Driver: c.Driver, Hosts: p.hosts, Allow: p.allow, Ports: p.ports, AlwaysClosed: p.alwaysClosed,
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

// Restore writes the last rules of each driver that has this state directory. The rules match interfaces by
// name, so the interfaces need not exist yet.
func Restore(stateDir string) error {
	files, err := atomicfile.ListRecords(stateDir, bootPrefix)
	for _, file := range files {
		var r bootRecord
		found, failure := atomicfile.ReadRecord(file, &r)
		if found {
			failure = writeTable(tableName(r.Driver), r.policy().chains())
		}
		if failure != nil {
			err = errors.Join(err, fmt.Errorf("cannot restore the rules in %s: %w", file, failure))
		}
	}
	return err
}
