package lio

import (
	"cmp"
	"net/netip"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

// state is the current LIO configuration of one volume. Missing parts have zero values.
type state struct {
	exists      bool // whether the target exists
	group       bool // whether the portal group tpgt_1 exists
	otherGroups []string
	enabled     bool
	attrib      map[string]string
	luns        []lunState
	portals     []portalState
	acls        []aclState
	backstore   backstoreState
}

// lunState is a LUN of the portal group.
type lunState struct {
	name string
	// target is the path of the backstore that this LUN links to, or "".
	target string
}

// portalState describes a directory under np/, which represents a network portal. The
// directory name is stored separately, because it is not always a valid address in canonical
// form.
type portalState struct {
	name   string
	portal netip.AddrPort
}

// inherited is a value of an ACL's "authentication" attribute. It means that the portal
// group's setting applies.
const inherited = "-1"

// aclState describes one initiator's access. Values can be compared with ==.
type aclState struct {
	initiator string
	chap      chap.Credentials
	// authentication overrides the portal group's setting (since Linux 6.0).
	authentication string
	// target is the path of the portal group's LUN that this ACL links to, or "".
	target string
	// protect is the value of the write_protect attribute, or "" if the LUN is not mapped. Unlike
	// target, it shows whether the LUN is mapped. When the backstore is unlinked, the kernel
	// destroys the mapping permanently, but the ACL's link remains.
	protect string
	// extra is the name of an unexpected LUN in the ACL, or "".
	extra string
}

// String leaves the credentials out.
func (a aclState) String() string { return a.initiator }

// backstoreState is the volume's iblock device.
type backstoreState struct {
	exists, enabled bool
	major, minor    uint32
	serial          string
	udevPath        string
	emulateTPU      string
}

// groupAttributes lists the portal group attributes that Ensure sets to fixed values. addACL
// temporarily changes prod_mode_write_protect to 1 when it maps a read-only LUN.
var groupAttributes = []struct{ name, value string }{
	{"generate_node_acls", "0"},
	{"demo_mode_discovery", "0"},
	{protectAttribute, "0"},
}

const protectAttribute = "prod_mode_write_protect"

func (t tree) state(n targetPaths) (state, error) {
	var s state
	var err error
	if s.backstore, err = t.backstoreState(n); err != nil {
		return s, err
	}
	var groups []configfs.Entry
	if groups, s.exists, err = t.Entries(n.target, configfs.Directory, "tpgt_"); err != nil {
		return s, err
	}
	for _, g := range groups {
		if g.Name == path.Base(n.tpg) {
			s.group = true
		} else {
			s.otherGroups = append(s.otherGroups, g.Name)
		}
	}
	if !s.group {
		return s, nil
	}
	err = t.groupState(n, &s)
	return s, err
}

func (t tree) groupState(n targetPaths, s *state) error {
	enabled, err := t.Read(path.Join(n.tpg, "enable"))
	if err != nil {
		return err
	}
	s.enabled = enabled == "1"
	s.attrib = map[string]string{}
	for _, a := range groupAttributes {
		if s.attrib[a.name], err = t.Read(path.Join(n.tpg, "attrib", a.name)); err != nil {
			return err
		}
	}
	if s.attrib["authentication"], err = t.Read(path.Join(n.tpg, "attrib/authentication")); err != nil {
		return err
	}
	luns, err := t.List(path.Join(n.tpg, "lun"), configfs.Directory, "lun_")
	if err != nil {
		return err
	}
	for _, l := range luns {
		target, err := t.linkTarget(path.Join(n.tpg, "lun", l.Name))
		if err != nil {
			return err
		}
		s.luns = append(s.luns, lunState{name: l.Name, target: target})
	}
	portals, err := t.List(path.Join(n.tpg, "np"), configfs.Directory, "")
	if err != nil {
		return err
	}
	for _, p := range portals {
		portal, _ := netip.ParseAddrPort(p.Name)
		s.portals = append(s.portals, portalState{name: p.Name, portal: portal})
	}
	acls, err := t.List(path.Join(n.tpg, "acls"), configfs.Directory, "")
	if err != nil {
		return err
	}
	for _, a := range acls {
		acl, err := t.aclState(n, a.Name)
		if err != nil {
			return err
		}
		s.acls = append(s.acls, acl)
	}
	return nil
}

// linkTarget returns the destination of the link in a LUN directory, or "". The kernel
// allows at most one link per LUN.
func (t tree) linkTarget(dir string) (string, error) {
	links, err := t.List(dir, configfs.Link, "")
	if err != nil || len(links) == 0 {
		return "", err
	}
	return links[0].Target, nil
}

func (t tree) aclState(n targetPaths, initiator string) (aclState, error) {
	a := aclState{initiator: initiator}
	dir := n.acl(initiator)
	for _, f := range []struct {
		file string
		to   *string
	}{
		{"auth/userid", &a.chap.User},
		{"auth/password", &a.chap.Password},
		{"auth/userid_mutual", &a.chap.MutualUser},
		{"auth/password_mutual", &a.chap.MutualPassword},
		{"attrib/authentication", &a.authentication},
		{lunDir + "/write_protect", &a.protect},
	} {
		var err error
		if *f.to, err = t.Read(path.Join(dir, f.file)); err != nil {
			return a, err
		}
	}
	a.authentication = cmp.Or(a.authentication, inherited)
	luns, err := t.List(dir, configfs.Directory, "lun_")
	if err != nil {
		return a, err
	}
	for _, l := range luns {
		if l.Name != lunDir {
			a.extra = l.Name
		}
	}
	a.target, err = t.linkTarget(path.Join(dir, lunDir))
	return a, err
}

// deviceNumber extracts the major and minor device numbers from a backstore's "info"
// attribute (iblock_show_configfs_dev_params in drivers/target/target_core_iblock.c). These
// numbers identify the open device reliably, whereas the udev_path attribute can be
// overwritten at any time.
var deviceNumber = regexp.MustCompile(`(?m)^\s*Major: ([0-9]+) Minor: ([0-9]+)`)

// serialLabel precedes the serial in wwn/vpd_unit_serial.
const serialLabel = "T10 VPD Unit Serial Number: "

func (t tree) backstoreState(n targetPaths) (backstoreState, error) {
	var b backstoreState
	enable, err := t.Read(path.Join(n.backstore, "enable")) // "" if the backstore is missing
	if b.exists, b.enabled = enable != "", enable == "1"; err != nil || !b.exists {
		return b, err
	}
	var info string
	for _, f := range []struct {
		file string
		to   *string
	}{
		{"info", &info},
		{"udev_path", &b.udevPath},
		{"wwn/vpd_unit_serial", &b.serial},
		{"attrib/emulate_tpu", &b.emulateTPU},
	} {
		if *f.to, err = t.Read(path.Join(n.backstore, f.file)); err != nil {
			return b, err
		}
	}
	b.serial = strings.TrimPrefix(b.serial, serialLabel)
	if b.enabled {
		b.major, b.minor = deviceIn(info)
	}
	return b, nil
}

// deviceIn returns the device number in a backstore's "info" attribute, or zeros if it has none.
func deviceIn(info string) (major, minor uint32) {
	m := deviceNumber.FindStringSubmatch(info)
	if m == nil {
		return 0, 0
	}
	first, _ := strconv.ParseUint(m[1], 10, 32)
	second, _ := strconv.ParseUint(m[2], 10, 32)
	return uint32(first), uint32(second)
}

// matches reports whether the backstore is enabled and has the device and serial number that
// the spec requires.
func (b backstoreState) matches(spec targetSpec) bool {
	return b.enabled && b.serial == spec.uuid && b.major == spec.device.Major && b.minor == spec.device.Minor
}

// lun returns the backstore that the volume's LUN maps, or "".
func (s state) lun() string {
	for _, l := range s.luns {
		if l.name == lunDir {
			return l.target
		}
	}
	return ""
}
