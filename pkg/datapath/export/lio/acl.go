package lio

import (
	"path"
	"slices"

	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

// removeACLs removes every ACL that differs from the spec. The kernel immediately drops the
// session of a removed ACL.
func (t tree) removeACLs(spec targetSpec, s state) error {
	for _, a := range s.acls {
		if slices.Contains(spec.acls, a) {
			continue
		}
		if err := t.removeACL(spec.acl(a.initiator)); err != nil {
			return err
		}
	}
	return nil
}

// removeACL removes an ACL, even an incomplete one.
func (t tree) removeACL(dir string) error {
	luns, err := t.List(dir, configfs.Directory, "lun_")
	if err != nil {
		return err
	}
	for _, l := range luns {
		if err := t.removeLUN(path.Join(dir, l.Name)); err != nil {
			return err
		}
	}
	return t.Rmdir(dir)
}

// removeLUN removes a LUN and its link from a portal group or an ACL.
func (t tree) removeLUN(dir string) error {
	links, err := t.List(dir, configfs.Link, "")
	if err != nil {
		return err
	}
	for _, l := range links {
		if err := t.Unlink(path.Join(dir, l.Name)); err != nil {
			return err
		}
	}
	return t.Rmdir(dir)
}

// removeLUNs removes unexpected LUNs from the portal group. It must run after removeACLs,
// because an ACL might still link to one of these LUNs.
func (t tree) removeLUNs(spec targetSpec, s state) error {
	for _, l := range s.luns {
		if l.name == lunDir {
			continue
		}
		if err := t.removeLUN(path.Join(spec.tpg, "lun", l.name)); err != nil {
			return err
		}
	}
	return nil
}

// addACLs creates the missing ACLs.
func (t tree) addACLs(spec targetSpec, s state) error {
	protect := "0" // ensureGroup has set prod_mode_write_protect to 0.
	for _, a := range spec.acls {
		if slices.Contains(s.acls, a) {
			continue
		}
		if err := t.addACL(spec, a, &protect); err != nil {
			return err
		}
	}
	return t.setProtect(spec, "0", &protect)
}

// addACL creates an ACL. It sets the credentials before it maps the LUN, so a node cannot
// reach the disk by logging in early.
//
// A read-only mapping must be read-only from the start, but its write_protect attribute cannot
// be set in advance. addACL therefore sets prod_mode_write_protect on the portal group, and the
// new mapping inherits that value. protect points to the current value of
// prod_mode_write_protect.
func (t tree) addACL(spec targetSpec, a aclState, protect *string) error {
	dir := spec.acl(a.initiator)
	if err := t.Mkdir(dir); err != nil {
		return err
	}
	for _, v := range []struct{ file, value string }{
		{"userid", a.chap.User},
		{"password", a.chap.Password},
		{"userid_mutual", a.chap.MutualUser},
		{"password_mutual", a.chap.MutualPassword},
	} {
		if v.value == "" {
			continue
		}
		if err := t.Write(path.Join(dir, "auth", v.file), v.value); err != nil {
			return err
		}
	}
	if err := t.Mkdir(path.Join(dir, lunDir)); err != nil {
		return err
	}
	if err := t.setProtect(spec, a.protect, protect); err != nil {
		return err
	}
	return t.Symlink(spec.lun, path.Join(dir, lunDir, lunDir))
}

func (t tree) setProtect(spec targetSpec, value string, now *string) error {
	if *now == value {
		return nil
	}
	if err := t.Write(path.Join(spec.tpg, "attrib", protectAttribute), value); err != nil {
		return err
	}
	*now = value
	return nil
}
