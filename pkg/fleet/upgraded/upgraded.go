// Package upgraded records which of the other hosts of a pool export each publication under its own ID. A host of
// version 0.6.0 does not, so it would shut the nodes out once it serves a pool with such publications.
package upgraded

import (
	"fmt"
	"slices"
	"sync"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/directory"
)

// File is the name of the record in the state directory. It lets a host restart while another one is down.
const File = "upgraded-hosts.json"

// Hosts is safe for concurrent use.
type Hosts struct {
	path    string
	servers []string

	mu sync.Mutex
	// upgraded has the directories whose last answer has shown the new version, and stored has those in the file.
	upgraded, stored []string
}

// Open reads the record. servers are the directories of the other hosts. The result is usable even after an error, and
// then has no host as upgraded.
func Open(path string, servers []string) (*Hosts, error) {
	h := &Hosts{path: path, servers: servers}
	var stored []string
	if _, err := atomicfile.ReadRecord(path, &stored); err != nil {
		return h, fmt.Errorf("cannot read %s: %w", path, err)
	}
	h.upgraded, h.stored = stored, stored
	return h, nil
}

// Pending returns the directories of the hosts that are not known to be upgraded.
func (h *Hosts) Pending() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(h.servers), func(server string) bool { return slices.Contains(h.upgraded, server) })
}

// Update takes the answers of all servers. A host that does not answer keeps its state. The answers take effect even
// if they cannot be stored.
func (h *Hosts) Update(answers []directory.Answer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var upgraded []string
	for _, a := range answers {
		isSilent := a.Err != nil
		if a.KnowsPublicationIDs || isSilent && slices.Contains(h.upgraded, a.Server) {
			upgraded = append(upgraded, a.Server)
		}
	}
	h.upgraded = upgraded
	if slices.Equal(upgraded, h.stored) {
		return nil
	}
	data, err := atomicfile.EncodeRecord(upgraded)
	if err == nil {
		err = atomicfile.Replace(h.path, data, 0o600)
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", h.path, err)
	}
	h.stored = upgraded
	return nil
}
