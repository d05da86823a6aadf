package follow

import (
	"bytes"
	"fmt"
	"maps"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// file is the stored form of a Table.
type file struct {
	Pools []entry `json:"pools"`
	// Pins is keyed by pool. Older versions do not write it.
	Pins map[string]pin `json:"pins,omitempty"`
	// Imports is keyed by pool. It outlasts a pin.
	Imports map[string]directory.Imports `json:"imports,omitempty"`
}

func (t *Table) load() error {
	var f file
	if _, err := atomicfile.ReadRecord(t.path, &f); err != nil {
		return fmt.Errorf("cannot read %s: %w", t.path, err)
	}
	for _, e := range f.Pools {
		if e.Location.Status == directory.Located {
			e.Location.Status, e.Location.Reason = directory.Unknown, "the directory has not answered yet"
		}
		t.entries[e.Key] = e
		if p := e.impliedPin(); len(p.Addresses) > 0 && t.pins[e.Pool].GUID == "" {
			t.pins[e.Pool] = p
		}
	}
	maps.Copy(t.pins, f.Pins)
	maps.Copy(t.imports, f.Imports)
	return nil
}

// impliedPin returns the pin for an entry of an older version. The pin has no addresses if that
// version was waiting for the pool, because the entry then identifies no pool.
func (e entry) impliedPin() pin {
	if e.isReported() {
		p := pin{}.moveTo(e.Location)
		p.Lineage = nil // that version did not store the generation
		return p
	}
	return pin{Addresses: hostsOfPorts(e.Published)}
}

// save writes the entries to the file if they have changed.
func (t *Table) save() error {
	f := file{Pins: t.pins, Imports: t.imports}
	for _, key := range sortedKeys(t.entries) {
		f.Pools = append(f.Pools, t.entries[key])
	}
	content, err := atomicfile.EncodeRecord(f)
	if err != nil || bytes.Equal(content, t.saved) {
		return err
	}
	if err := atomicfile.Replace(t.path, content, 0o600); err != nil {
		return fault.New(fault.Unavailable, "cannot store the locations of pools: %w", err)
	}
	t.saved = content
	return nil
}
