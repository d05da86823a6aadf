package attach

import "context"

// DiskAttacher is the Attacher of a protocol whose kind is volume.Disk. Its attachments outlive
// the daemon, so the node must be able to find them without a stage record.
type DiskAttacher interface {
	Attacher
	// TargetOfDevice returns the target behind a block device, or false if the device is not a
	// disk of this protocol. The target has a Serial only if it belongs to this driver instance.
	// It has no addresses, so it is sufficient for every method but Attach.
	TargetOfDevice(major, minor int) (Target, bool)
	// Attachments lists the targets of this driver instance that the node has attached, wholly or
	// in part. It contacts no server.
	Attachments(ctx context.Context) ([]Attachment, error)
	// DetachOrphan detaches the target of an Attachment that belongs to no staged volume. It
	// returns a description of each removed item, even after an error. It returns
	// fault.Precondition if the disk might still be in use.
	DetachOrphan(ctx context.Context, t Target) (removed []string, err error)
}

// Attachment describes a target for which the node has sessions or saved login settings.
type Attachment struct {
	// Target has a Key and a Serial, but no addresses.
	Target Target
	// Server is the target's address, or "" if it is unknown.
	Server string
	// Sessions is the total number of sessions. Lost is the number of sessions that are not
	// logged in. While one path of a disk works, its other paths count only if they work too.
	Sessions, Lost int
}

// NeedsPathKeeper reports whether the target can lack a path that neither the kernel nor iscsid retries.
func (t Target) NeedsPathKeeper() bool { return t.Multipath || t.NQN != "" }

// PathKeeper is a DiskAttacher whose attachments can lack a path. The node passes only staged targets.
type PathKeeper interface {
	// MissingPaths returns the portals that the target should use, but has no working path to. It contacts no server.
	MissingPaths(ctx context.Context, t Target) ([]string, error)
	// RestorePaths creates the paths that the kernel is not retrying itself. It takes the credentials from
	// an existing path, and does nothing if the target is not attached. It is cheap if no path is missing.
	// A portal that does not respond is not an error. It can run beside any other call for the target.
	RestorePaths(ctx context.Context, t Target) error
}
