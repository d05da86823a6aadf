// Package nfs attaches NFS volumes to a node. The kernel's NFS client needs no setup before
// the mount. Attaching therefore only validates the server and the share, which become an
// argument of mount(8).
package nfs

import (
	"context"
	"net/netip"
	"os"
	"path"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Attacher implements attach.Attacher.
type Attacher struct {
	run         *run.Runner
	filesystems string
}

var _ attach.Attacher = (*Attacher)(nil)

// New returns an Attacher that starts its tools with r.
func New(r *run.Runner) *Attacher { return &Attacher{run: r, filesystems: "/proc/filesystems"} }

// Parse implements attach.Attacher. NFS needs no credentials.
func (a *Attacher) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	c, err := volume.ParsePublishContext(publishContext)
	return attach.Target{Server: c.Server, Share: c.Share}, volume.CHAPNone, err
}

// Attach returns the mount source. It does not contact the server.
func (a *Attacher) Attach(_ context.Context, t attach.Target, _ *chap.Credentials) (attach.Device, error) {
	source, err := Source(t.Server, t.Share)
	return attach.Device{Path: source}, err
}

// Find returns the mount source. NFS has no attach state, so a valid target is always found.
func (a *Attacher) Find(_ context.Context, t attach.Target) (attach.Device, bool, error) {
	source, err := Source(t.Server, t.Share)
	return attach.Device{Path: source}, err == nil, err
}

// Detach does nothing, because unmounting is sufficient for NFS.
func (a *Attacher) Detach(context.Context, attach.Target) error { return nil }

// Rescan does nothing, because the NFS client gets the size from the server each time.
func (a *Attacher) Rescan(context.Context, attach.Target) error { return nil }

// Reachable returns nil, because the NFS client exposes no session state to check.
func (a *Attacher) Reachable(context.Context, attach.Target) error { return nil }

// Ready returns an error if the kernel cannot load NFSv4 support.
func (a *Attacher) Ready(ctx context.Context) error {
	loaded, err := a.isModuleLoaded()
	if err != nil || loaded {
		return err
	}
	// fs-nfs4 is the module alias that the kernel requests on mount (fs/filesystems.c).
	if _, err := a.run.Run(ctx, run.Cmd{Tool: "modprobe", Args: []string{"--dry-run", "--quiet", "fs-nfs4"}}); err != nil {
		return fault.New(fault.Unavailable, "NFS volumes cannot be mounted: the kernel has no nfs4 filesystem, either built in or as a module (%w): %s", err, distro.OfHost().Module("nfsv4"))
	}
	return nil
}

func (a *Attacher) isModuleLoaded() (bool, error) {
	content, err := os.ReadFile(a.filesystems)
	if err != nil {
		return false, fault.New(fault.Unavailable, "%w", err)
	}
	for line := range strings.Lines(string(content)) {
		if fields := strings.Fields(line); len(fields) > 0 && fields[len(fields)-1] == "nfs4" {
			return true, nil
		}
	}
	return false, nil
}

// Source formats server and share for mount(8), with brackets around an IPv6 address. It
// returns fault.Invalid unless server is a host name or IP address and share is a clean
// absolute path.
func Source(server, share string) (string, error) {
	bare := server
	if inner, ok := strings.CutPrefix(server, "["); ok {
		if bare, ok = strings.CutSuffix(inner, "]"); !ok {
			bare = ""
		}
	}
	addr, err := netip.ParseAddr(bare)
	switch {
	case err == nil && addr.Zone() == "" && (bare == server || addr.Is6()):
		if addr.Is6() {
			bare = "[" + bare + "]"
		}
	case bare == server && volume.ValidHostName(server):
	default:
		return "", fault.New(fault.Invalid, "NFS server %q is neither a host name nor an IP address", volume.Printable(server))
	}
	if !path.IsAbs(share) || path.Clean(share) != share || strings.ContainsFunc(share, isUnsafe) {
		return "", fault.New(fault.Invalid,
			"NFS share %q is not a clean absolute path (no '..', comma, space, quote, backslash or control character)", volume.Printable(share))
	}
	return bare + ":" + share, nil
}

// isUnsafe reports whether the character r could be misinterpreted in a share path. The path
// is parsed by mount(8), by mount.nfs(8) and by readers of the mount table.
func isUnsafe(r rune) bool {
	return r <= ' ' || r >= 0x7f || strings.ContainsRune(`,"'\#:`, r)
}
