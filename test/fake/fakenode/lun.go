package fakenode

import (
	"fmt"
	"path"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/attach"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/fake/fakelio"
	"github.com/tarn-csi/tarn/test/inprocess/storage"
)

// UnknownData is the Content of a disk that is neither blank nor a filesystem,
// for example after an interrupted mkfs.
const UnknownData = "partial"

// LUN is a disk that an iSCSI target offers. A test either defines it in
// Node.LUNs, or it mirrors a zvol of the storage host.
type LUN struct {
	Index          int // the LUN's number in its target
	Serial         string
	Password       string // for CHAP; "" means no authentication
	Size           int64
	WriteProtected bool

	Content      string // "" for a blank disk, a filesystem type, or UnknownData
	UUID         string
	FSSize       int64
	Root         volume.Root
	DirtyJournal bool // a mount must replay the journal
	Damaged      bool // fsck cannot repair the filesystem
	FSErrors     int64

	ReadError    bool  // every access fails
	StaleRescans int   // how many rescans still show the old size
	Refuse       error // the error of a login
	Hang         bool  // the target answers no login and no rescan

	// connection and zvol are set for a LUN of the storage host.
	connection *connection
	zvol       *storage.Disk
}

// findLUN returns the LUN of a target, or nil. A connected node logs in to its
// storage host unless it has a session.
func (n *Node) findLUN(t attach.Target, credentials *chap.Credentials) (*LUN, error) {
	if n.host == nil {
		return n.LUNs[t.IQN], nil
	}
	var l *LUN
	if d := n.Sessions[t.IQN]; d != nil {
		l = d.LUN
	} else {
		c := &connection{host: n.host, target: t}
		if credentials != nil {
			c.credentials = *credentials
		}
		if err := c.login(); err != nil {
			return nil, err
		}
		l = &LUN{Index: t.LUN, Serial: c.session.Disks()[c.lunName()].Serial, connection: c}
	}
	if err := l.access(); err != nil {
		return nil, fault.New(fault.Unavailable, "the session with %s is lost: %w", t.IQN, err)
	}
	return l, nil
}

// access returns the error that I/O on the LUN would get. It also updates a LUN
// of the storage host from its zvol.
func (l *LUN) access() error {
	c := l.connection
	switch {
	case l.ReadError:
		return syscall.EIO
	case c == nil:
		return nil
	case c.closed:
		return syscall.ENODEV
	case !c.session.Alive() && c.login() != nil: // open-iscsi logs in again by itself
		return syscall.EIO
	}
	d, ok := c.session.Disks()[c.lunName()]
	zvol := c.host.Disk(d.Device)
	if !ok || d.Serial != l.Serial || zvol == nil {
		return syscall.EIO
	}
	l.zvol, l.WriteProtected = zvol, d.ReadOnly
	l.Size, l.Content, l.FSSize = zvol.SizeBytes(), zvol.FSType(), zvol.FSBytes()
	if l.Content == "" && !zvol.Blank() {
		l.Content = UnknownData
	}
	return nil
}

func (l *LUN) format(fsType, uuid string, size int64) {
	l.Content, l.UUID, l.FSSize = fsType, uuid, size
	if l.zvol != nil {
		l.zvol.Format(fsType)
	}
}

func (l *LUN) grow(size int64) {
	l.FSSize = max(l.FSSize, size)
	if l.zvol != nil {
		l.zvol.GrowFS(size)
	}
}

// connection is an iSCSI session with the storage host.
type connection struct {
	host        *storage.Host
	target      attach.Target
	credentials chap.Credentials
	session     *fakelio.Session
	closed      bool
}

func (c *connection) lunName() string { return fmt.Sprintf("lun_%d", c.target.LUN) }

// login looks for the target on each portal, and then logs in.
func (c *connection) login() error {
	t := c.target
	portals := path.Join("target/iscsi", t.IQN, "tpgt_1/np")
	found := false
	for _, p := range t.Portals {
		_, err := c.host.Configfs.List(path.Join(portals, p))
		found = found || err == nil
	}
	if !found {
		return fault.New(fault.Unavailable, "no portal of %v has target %s", t.Portals, t.IQN)
	}
	auth := path.Join("target/iscsi", t.IQN, "tpgt_1/acls", t.Initiator, "auth")
	for file, want := range map[string]string{"userid_mutual": c.credentials.MutualUser, "password_mutual": c.credentials.MutualPassword} {
		if have, err := c.host.Configfs.Read(path.Join(auth, file)); err == nil && have != want {
			return fault.New(fault.Precondition, "target %s does not know the mutual CHAP pair", t.IQN)
		}
	}
	session := c.host.Configfs.Login(t.IQN, t.Initiator, c.credentials.User, c.credentials.Password)
	if session == nil {
		return fault.New(fault.Precondition, "target %s refuses initiator %s", t.IQN, t.Initiator)
	}
	if _, ok := session.Disks()[c.lunName()]; !ok {
		return fault.New(fault.Unavailable, "target %s has no LUN %d", t.IQN, t.LUN)
	}
	c.session = session
	return nil
}
