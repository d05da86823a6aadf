package fakenode

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// CableProtocol is an invented disk protocol. It shows that the services depend on no real
// protocol. A test package must pass it to volume.AddProtocol in an init function.
//
// It shares no key of the publish context with iSCSI, and has neither target names nor LUNs.
var CableProtocol = volume.Protocol{Name: "cable", Kind: volume.Disk, Port: 4420, Credentials: true}

const cableKey = "plug"

// CableContact returns the protocol's own keys of a publish context. portal is HOST:PORT.
func CableContact(portal, uuid string, mode volume.CHAPMode) map[string]string {
	return map[string]string{cableKey: strings.Join([]string{portal, uuid, string(mode)}, " ")}
}

// CableServer is the storage host's side of CableProtocol.
type CableServer interface {
	// Plug returns the path of the zvol that the node may use now. It returns a fault.Precondition
	// error if the volume is not exported to the node with these credentials. The node calls Plug
	// for each access, so a revoked grant takes effect at once.
	Plug(uuid, node string, c chap.Credentials) (device string, readOnly bool, err error)
}

// Cable is the node's attacher for CableProtocol. Its disks behave like those of Initiator, but
// Node.LUNs and Node.Sessions list them by serial. A connected node needs Node.CableServer.
type Cable struct {
	Initiator
	// Sweeps lets the driver find orphaned sessions.
	Sweeps bool
}

var _ attach.DiskAttacher = Cable{}

// Parse implements attach.Attacher.
func (c Cable) Parse(publishContext map[string]string) (attach.Target, volume.CHAPMode, error) {
	words := strings.Fields(publishContext[cableKey])
	if len(words) != 3 || !volume.ValidUUID(words[1]) || !volume.CHAPMode(words[2]).Valid() {
		return attach.Target{}, "", fault.New(fault.Invalid, "key %q of the publish context is missing or invalid", cableKey)
	}
	t := c.target(words[1])
	t.Portals = words[:1]
	return t, volume.CHAPMode(words[2]), nil
}

func (c Cable) target(serial string) attach.Target {
	return attach.Target{Serial: serial, Initiator: c.Names.Node}
}

// isCable reports whether a key of Node.Sessions belongs to CableProtocol.
func isCable(key string) bool { return volume.ValidUUID(key) }

// TargetOfDevice implements attach.DiskAttacher.
func (c Cable) TargetOfDevice(major, minor int) (attach.Target, bool) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for key, d := range c.Sessions {
		if isCable(key) && d.Number == (Number{major, minor}) {
			return c.target(key), true
		}
	}
	return attach.Target{}, false
}

// Attachments implements attach.DiskAttacher.
func (c Cable) Attachments(context.Context) ([]attach.Attachment, error) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	var list []attach.Attachment
	for key := range c.Sessions {
		if c.Sweeps && isCable(key) {
			list = append(list, attach.Attachment{Target: c.target(key), Sessions: 1})
		}
	}
	return list, nil
}

// cableLink is a connection to a CableServer.
type cableLink struct {
	server      CableServer
	target      attach.Target
	credentials chap.Credentials
}

func (l *cableLink) disk() (device string, readOnly bool, err error) {
	return l.server.Plug(l.target.Serial, l.target.Initiator, l.credentials)
}
