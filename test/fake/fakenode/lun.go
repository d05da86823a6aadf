package fakenode

import (
	"fmt"
	"path"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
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
	Mark         string // the serial in the mark of an unfinished mkfs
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
		return n.LUNs[t.Key()], nil
	}
	var login chap.Credentials
	if credentials != nil {
		login = *credentials
	}
	var l *LUN
	switch d := n.Sessions[t.Key()]; {
	case d != nil:
		l = d.LUN
	case isCable(t.Key()):
		link := &cableLink{server: n.CableServer, target: t, credentials: login}
		if _, _, err := link.disk(); err != nil {
			return nil, err
		}
		l = &LUN{Serial: t.Serial, connection: &connection{host: n.host, link: link}}
	default:
		link := &iscsiLink{host: n.host, target: t, credentials: login}
		if err := link.login(); err != nil {
			return nil, err
		}
		link.serial = link.session.Disks()[link.lunName()].Serial
		l = &LUN{Index: t.LUN, Serial: link.serial, connection: &connection{host: n.host, link: link}}
	}
	if err := l.access(); err != nil {
		return nil, fault.New(fault.Unavailable, "the session with %s is lost: %w", t.Key(), err)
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
	}
	device, readOnly, err := c.link.disk()
	zvol := c.host.Disk(device)
	if err != nil || zvol == nil {
		return syscall.EIO
	}
	l.zvol, l.WriteProtected = zvol, readOnly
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

// connection is a session with the storage host.
type connection struct {
	host *storage.Host
	link interface {
		// disk returns the path of the zvol that the session can access now.
		disk() (device string, readOnly bool, err error)
	}
	closed bool
}

// iscsiLink is a connection to the storage host's iSCSI target.
type iscsiLink struct {
	host        *storage.Host
	target      attach.Target
	credentials chap.Credentials
	session     *fakelio.Session
	serial      string // as of the first login
}

func (c *iscsiLink) lunName() string { return fmt.Sprintf("lun_%d", c.target.LUN) }

func (c *iscsiLink) disk() (device string, readOnly bool, err error) {
	if !c.session.Alive() { // open-iscsi logs in again by itself
		if err := c.login(); err != nil {
			return "", false, err
		}
	}
	d, ok := c.session.Disks()[c.lunName()]
	if !ok || d.Serial != c.serial {
		return "", false, syscall.EIO
	}
	return d.Device, d.ReadOnly, nil
}

// login looks for the target on each portal, and then logs in.
func (c *iscsiLink) login() error {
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
