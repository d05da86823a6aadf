package fakenode

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/failpoint"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Initiator is the node's iSCSI attacher. It reports no attachments, so no sweep can hide a
// leaked session.
type Initiator struct{ *Node }

// Parse implements attach.Attacher.
func (a Initiator) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	return a.Names.Parse(publishContext)
}

// Attach implements attach.Attacher.
func (a Initiator) Attach(ctx context.Context, t attach.Target, c *chap.Credentials) (attach.Device, error) {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "iscsiadm login")
	if err != nil {
		return attach.Device{}, err
	}
	defer ended()
	a.Mu.Lock()
	defer a.Mu.Unlock()
	var d *Device
	created := false
	err = a.Effect("attach", func() error {
		l, err := a.findLUN(t, c)
		switch {
		case len(t.Portals) == 0 || t.Initiator == "":
			return fault.New(fault.Invalid, "no portal or initiator")
		case err != nil:
			return err
		case l == nil || l.Index != t.LUN:
			return fault.New(fault.Unavailable, "no such target or LUN")
		case l.Hang:
			return a.hang(ctx, "iscsiadm")
		case l.Refuse != nil:
			return l.Refuse
		case l.Password != "" && (c == nil || c.Password != l.Password):
			return fault.New(fault.Precondition, "the target refuses the credentials")
		case l.Serial != t.Serial:
			return fault.New(fault.Precondition, "the disk has another serial")
		}
		if d = a.Sessions[t.Key()]; d != nil {
			if d.Initiator != t.Initiator {
				a.Violation("attach of %s through the session of %s", t.Initiator, d.Initiator)
			}
			d.Size = l.Size
			return nil
		}
		created = true
		d = &Device{Number: Number{8, a.NextMinor}, LUN: l, Size: l.Size, Initiator: t.Initiator}
		a.NextMinor += 16
		d.path = filepath.Join(a.Dir, "dev", fmt.Sprintf("sd%d", d.Number.Minor))
		a.Sessions[t.Key()] = d
		a.NodeRecords[t.Key()] = t.Initiator
		return os.WriteFile(d.path, nil, 0o600)
	})
	if err != nil {
		if created { // a failed Attach undoes its login
			a.DropSession(t.Key())
			delete(a.NodeRecords, t.Key())
		}
		return attach.Device{}, err
	}
	return d.attached(), nil
}

func (d *Device) attached() attach.Device {
	return attach.Device{Path: d.path, Major: uint32(d.Number.Major), Minor: uint32(d.Number.Minor)}
}

// Find implements attach.Attacher.
func (a Initiator) Find(_ context.Context, t attach.Target) (attach.Device, bool, error) {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	d := a.Sessions[t.Key()]
	if d == nil || d.LUN.Index != t.LUN {
		return attach.Device{}, false, nil
	}
	if d.LUN.Serial != t.Serial {
		return attach.Device{}, false, fault.New(fault.Precondition, "the disk has another serial")
	}
	return d.attached(), true, nil
}

// Detach implements attach.Attacher. A logout from a disk in use is a violation.
func (a Initiator) Detach(ctx context.Context, t attach.Target) error {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "iscsiadm logout")
	if err != nil {
		return err
	}
	defer ended()
	a.Mu.Lock()
	defer a.Mu.Unlock()
	return a.Effect("detach", func() error {
		d := a.Sessions[t.Key()]
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case d == nil:
			delete(a.NodeRecords, t.Key())
			return nil
		case a.used(d.Number):
			a.Violation("detach of %s while it is used", t.Key())
			return fault.New(fault.Precondition, "the disk is used")
		}
		a.DropSession(t.Key())
		delete(a.NodeRecords, t.Key())
		return nil
	})
}

// Sever implements attach.Severer.
func (a Initiator) Sever(_ context.Context, t attach.Target) error {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	return a.Effect("sever", func() error {
		if d := a.Sessions[t.Key()]; d != nil && d.Initiator == t.Initiator {
			a.DropSession(t.Key())
		}
		return nil
	})
}

// Rescan implements attach.Attacher.
func (a Initiator) Rescan(ctx context.Context, t attach.Target) error {
	ended, err := failpoint.Begin(ctx, failpoint.Child, "rescan")
	if err != nil {
		return err
	}
	defer ended()
	a.Mu.Lock()
	defer a.Mu.Unlock()
	return a.Effect("rescan", func() error {
		d := a.Sessions[t.Key()]
		switch {
		case d == nil:
			return fault.New(fault.Precondition, "%s is not attached", t.Key())
		case d.LUN.Hang:
			return a.hang(ctx, "rescan")
		case d.LUN.access() != nil:
			return fault.New(fault.Unavailable, "the session with %s is lost", t.Key())
		case d.LUN.StaleRescans > 0:
			d.LUN.StaleRescans--
		default:
			d.Size = d.LUN.Size
		}
		return nil
	})
}

// Reachable implements attach.Attacher.
func (a Initiator) Reachable(_ context.Context, t attach.Target) error {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	switch d := a.Sessions[t.Key()]; {
	case d == nil:
		return fault.New(fault.Precondition, "there is no session with %s", t.Key())
	case d.LUN.access() != nil:
		return fault.New(fault.Unavailable, "the session with %s is lost", t.Key())
	}
	return nil
}

// Ready implements attach.Attacher.
func (a Initiator) Ready(context.Context) error { return nil }

// TargetOfDevice implements attach.DiskAttacher.
func (a Initiator) TargetOfDevice(major, minor int) (attach.Target, bool) {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	for iqn, d := range a.Sessions {
		if !isCable(iqn) && d.Number == (Number{major, minor}) {
			t := a.Names.Target(iqn, d.LUN.Index)
			if id, isOurs := a.Names.Scheme.PublicationOf(d.Initiator, a.Names.Node); isOurs {
				t.Initiator, t.Publication = d.Initiator, id
			}
			return t, true
		}
	}
	return attach.Target{}, false
}

// Attachments implements attach.DiskAttacher. The list is always empty.
func (Initiator) Attachments(context.Context) ([]attach.Attachment, error) { return nil, nil }

// SweepingInitiator is an Initiator that lets the driver find orphaned sessions.
type SweepingInitiator struct{ Initiator }

// Attachments lists the driver's targets that have a session or a node record.
func (a SweepingInitiator) Attachments(context.Context) ([]attach.Attachment, error) {
	a.Mu.Lock()
	defer a.Mu.Unlock()
	var list []attach.Attachment
	add := func(iqn string, sessions int) {
		if t := a.Names.Target(iqn, volume.LUN); t.Serial != "" {
			at := attach.Attachment{Target: t, Server: "192.0.2.10", Sessions: sessions}
			if d := a.Sessions[iqn]; d != nil && d.LUN.access() != nil {
				at.Lost = 1
			}
			list = append(list, at)
		}
	}
	for iqn := range a.Sessions {
		add(iqn, 1)
	}
	for iqn := range a.NodeRecords {
		if a.Sessions[iqn] == nil {
			add(iqn, 0)
		}
	}
	return list, nil
}

// DetachOrphan removes the initiator's session and node record, unless the disk is in use.
func (a Initiator) DetachOrphan(ctx context.Context, t attach.Target) (removed []string, err error) {
	iqn := t.Key()
	isOurs := func(initiator string) bool {
		_, isOwnName := a.Names.Scheme.PublicationOf(initiator, a.Names.Node)
		return isOwnName || initiator == t.Initiator
	}
	a.Mu.Lock()
	defer a.Mu.Unlock()
	err = a.Effect("detach orphan", func() error {
		if d := a.Sessions[iqn]; d != nil {
			switch {
			case !isOurs(d.Initiator):
				return fault.New(fault.Precondition, "the session is another initiator's")
			case a.used(d.Number), d.Opened:
				return fault.New(fault.Precondition, "the disk is used")
			case d.Stuck:
				a.Mu.Unlock()
				<-a.Unstuck // SIGKILL does not end it
				a.Mu.Lock()
				return fmt.Errorf("iscsiadm: %w", ctx.Err())
			}
			a.DropSession(iqn)
			removed = append(removed, "session")
		}
		if r, ok := a.NodeRecords[iqn]; ok && !isOurs(r) {
			return fault.New(fault.Precondition, "the record is another interface's")
		} else if ok {
			delete(a.NodeRecords, iqn)
			removed = append(removed, "record")
		}
		return nil
	})
	return removed, err
}
