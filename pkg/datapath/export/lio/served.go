package lio

import (
	"context"
	"fmt"
)

// otherZvol returns the source of the zvol that a backstore has open, if that differs from its label. It returns ""
// if they match, or if the zvol is unknown.
//
// Version 0.4.0 let the kernel follow udev's link, which could point to another zvol at that moment.
func (e *Exporter) otherZvol(ctx context.Context, uuid string, b backstoreState) string {
	if e.sourceAt == nil || !b.enabled {
		return ""
	}
	// The device of an enabled backstore cannot change, so each reconcile need not open it again.
	if known, _ := e.verified.Load(uuid); known == b {
		return ""
	}
	source, err := e.sourceAt(ctx, fmt.Sprintf("%d:%d", b.major, b.minor))
	if err != nil { // a concurrent call can delete the volume
		e.log.WithError(err).WithField("device", b.udevPath).Debug("cannot find the zvol of a backstore")
		return ""
	}
	if source != b.udevPath {
		return source
	}
	e.verified.Store(uuid, b)
	return ""
}
