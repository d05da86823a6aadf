package check

import (
	"slices"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// localStorageProbes returns the checks that replace those of the protocols on a local-only host.
func (c *Checker) localStorageProbes() []probe {
	var list []probe
	if c.cfg.Serves(volume.NFS) {
		list = append(list, probe{cloningLine, c.blockCloning})
	}
	if c.servesDisks() {
		list = append(list, probe{"lvm", c.lvm})
	}
	return list
}

func (c *Checker) servesDisks() bool {
	return slices.ContainsFunc(volume.Disk.Protocols(), c.cfg.Serves)
}

// localOnlyFinding reports the publications from before the host became local-only.
func (s comparison) localOnlyFinding(pool string) Finding {
	what := "exports of " + pool
	published := 0
	for _, count := range s.wanted {
		published += count
	}
	if published > 0 {
		return fail(what, "turn localOnly off until their pods have stopped", "this host is local-only, but %d volumes are still published over the network", published)
	}
	return ok(what, "not needed, because this host is local-only")
}
