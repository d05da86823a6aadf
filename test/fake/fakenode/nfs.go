package fakenode

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/datapath/attach/nfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Export is an NFS export.
type Export struct {
	Size   int64
	Hang   bool // the server does not answer
	Stale  bool // the server answers ESTALE
	Refuse bool // the server denies a mount

	share string // the directory on the storage host, for a connected node
}

// findExport returns the export at SERVER:/SHARE, or nil.
func (n *Node) findExport(source string) *Export {
	if n.host == nil {
		return n.Exports[source]
	}
	for _, i := range n.MountTable {
		if i.Source == source {
			return n.Superblocks[NumberOf(i)].Export
		}
	}
	_, share, _ := strings.Cut(source, ":")
	return &Export{share: share}
}

// granted reports whether the storage host, if there is one, serves e to this node.
func (n *Node) granted(e *Export) bool {
	if n.host == nil {
		return true
	}
	granted, _ := n.host.Granted(e.share, n.ID.Addresses[0])
	return granted
}

// NFSClient is the node's NFS attacher. NFS has nothing to attach.
type NFSClient struct {
	Node *Node
	// NotReady is the error that Ready returns.
	NotReady error
}

// Parse implements attach.Attacher.
func (NFSClient) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	return nfs.New(nil).Parse(publishContext)
}

// Attach implements attach.Attacher. It refuses a share that the storage host
// does not grant to this node.
func (c NFSClient) Attach(_ context.Context, t attach.Target, _ *chap.Credentials) (attach.Device, error) {
	if !c.Node.granted(&Export{share: t.Share}) {
		return attach.Device{}, fault.New(fault.Precondition, "%s refuses %s to %s", t.Server, t.Share, c.Node.ID)
	}
	return attach.Device{Path: t.Server + ":" + t.Share}, nil
}

// Find implements attach.Attacher.
func (NFSClient) Find(_ context.Context, t attach.Target) (attach.Device, bool, error) {
	return attach.Device{Path: t.Server + ":" + t.Share}, true, nil
}

// Detach implements attach.Attacher.
func (NFSClient) Detach(context.Context, attach.Target) error { return nil }

// Rescan implements attach.Attacher.
func (NFSClient) Rescan(context.Context, attach.Target) error { return nil }

// Reachable implements attach.Attacher.
func (NFSClient) Reachable(context.Context, attach.Target) error { return nil }

// Ready implements attach.Attacher.
func (c NFSClient) Ready(context.Context) error { return c.NotReady }
