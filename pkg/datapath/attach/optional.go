package attach

import "context"

// Granter is an Attacher without a server that could refuse a node. It checks the controller's grant itself, and
// Reachable returns fault.Precondition once the controller has ended the volume's use.
type Granter interface {
	Attacher
	// WhileGranted calls fn if the controller grants the target, and keeps the controller from unpublishing it meanwhile.
	WhileGranted(ctx context.Context, t Target, fn func() error) error
}

// DiskRecognizer is an Attacher whose disks exist without an attachment.
type DiskRecognizer interface {
	// IsDiskOf reports whether the device with this number is the target's disk now.
	IsDiskOf(t Target, major, minor int) bool
}
