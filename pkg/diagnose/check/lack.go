package check

import (
	"path/filepath"
	"slices"

	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// lack is a missing package or module that keeps a node from using some volumes. Its single
// finding replaces those of the checks that depend on it.
type lack struct {
	// line is the name of the check that the lack would fail first.
	line string
	// cause and consequence complete the sentence "CAUSE, so this node cannot CONSEQUENCE".
	cause, consequence string
	remedy             string
	// affects reports whether a staged volume needs the missing part.
	affects func(*stagerecord.Stage) bool
}

// toolLack returns nil if the tool is installed.
func (c *Checker) toolLack(tool, consequence string, affects func(*stagerecord.Stage) bool) *lack {
	if _, err := c.lookPath(tool); err == nil {
		return nil
	}
	return &lack{"tool " + tool, "missing", consequence, c.host.distribution().Install(tool), affects}
}

// moduleLack returns nil if all modules are available.
func (c *Checker) moduleLack(line, consequence string, affects func(*stagerecord.Stage) bool, modules ...string) *lack {
	if f := c.module(line, modules...); f.Status != OK {
		return &lack{line, f.Found, consequence, f.Advice, affects}
	}
	return nil
}

// isAttachedBy returns a test for the volumes that reach the node over a protocol.
func isAttachedBy(protocol string) func(*stagerecord.Stage) bool {
	return func(r *stagerecord.Stage) bool { return r.Protocol == protocol && !r.Target.IsLocal() }
}

// unlessLacking returns the probes, or only that of the lack if there is one.
func (c *Checker) unlessLacking(l *lack, probes ...probe) []probe {
	if l == nil {
		return probes
	}
	return []probe{c.simpleProbe(l.line, func() Finding { return c.lackFinding(l) })}
}

// lackFinding only warns, unless a staged volume needs the missing part, or the node can mount nothing.
func (c *Checker) lackFinding(l *lack) Finding {
	found := l.cause + ", so this node cannot " + l.consequence
	staged, err := stagerecord.ListStaged(c.host.path(filepath.Join(c.cfg.StateDir, "node")))
	if err != nil {
		return fail(l.line, l.remedy, "%s, and its staged volumes are unknown (%v)", found, err)
	}
	var affected []string
	for _, r := range staged {
		if l.affects(r) {
			affected = append(affected, r.VolumeID)
		}
	}
	switch {
	case len(affected) > 0:
		return fail(l.line, l.remedy, "%s, although it has staged %s", found, volume.ShortList(slices.Compact(affected)))
	case !c.canMountAnyVolume():
		return fail(l.line, l.remedy, "%s", found)
	}
	return warn(l.line, l.remedy, "%s", found)
}

func (c *Checker) canMountAnyVolume() bool {
	return c.canAttach(volume.Filesystem) || c.canAttach(volume.Disk) && c.canFormat()
}

// canAttach reports whether volumes of a kind can reach this node, locally or over a protocol.
func (c *Checker) canAttach(kind volume.Kind) bool {
	isStorageHost := c.cfg.LocalOnly || c.cfg.HasPools() && len(c.cfg.Pools) > 0
	return slices.ContainsFunc(kind.Protocols(), func(name string) bool {
		return c.cfg.Serves(name) && (isStorageHost || c.protocol(name).nodeLack() == nil)
	})
}
