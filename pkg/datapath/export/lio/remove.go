package lio

import (
	"errors"
	"path"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

// remove deletes the volume's target and backstore, even if they are incomplete. The kernel
// dictates the order of the steps. If the target links to a backstore that does not belong
// to the volume, only the link is deleted and that backstore remains.
func (t tree) remove(n targetPaths) error {
	groups, err := t.List(n.target, configfs.Directory, "tpgt_")
	if err != nil {
		return err
	}
	restored, err := t.findRestoredBackstore(n)
	if err != nil {
		return err
	}
	for _, g := range groups {
		if err := t.removeGroup(path.Join(n.target, g.Name)); err != nil {
			return err
		}
	}
	if err := t.Rmdir(n.target); err != nil {
		return err
	}
	if restored != "" {
		if err := t.Rmdir(restored); err != nil {
			return err
		}
		if err := t.removeHBA(path.Dir(restored)); err != nil {
			return err
		}
	}
	if err := t.removeBackstore(n); err != nil {
		return err
	}
	return t.removeHBA(n.hba)
}

func (t tree) removeHBA(hba string) error {
	err := t.Rmdir(hba)
	if errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.EBUSY) {
		return nil // The HBA holds other backstores.
	}
	return err
}

// findRestoredBackstore checks whether the volume's backstore has moved to a different HBA
// directory (iblock_N). It returns the new path, or "" if the backstore has not moved.
// Backstores move when the targetcli service restores saved targets at boot, because that
// service renumbers the HBAs.
func (t tree) findRestoredBackstore(n targetPaths) (string, error) {
	luns, err := t.List(path.Join(n.tpg, "lun"), configfs.Directory, "lun_")
	if err != nil {
		return "", err
	}
	for _, l := range luns {
		target, err := t.linkTarget(path.Join(n.tpg, "lun", l.Name))
		if err != nil {
			return "", err
		}
		if target != "" && target != n.backstore && path.Base(target) == path.Base(n.backstore) {
			return target, nil
		}
	}
	return "", nil
}

func (t tree) removeGroup(tpg string) error {
	enabled, err := t.Read(path.Join(tpg, "enable"))
	if err != nil {
		return err
	}
	if enabled == "1" {
		if err := t.Write(path.Join(tpg, "enable"), "0"); err != nil {
			return err
		}
	}
	for _, part := range []struct {
		dir    string
		remove func(string) error
	}{
		{"acls", t.removeACL},
		{"lun", t.removeLUN},
		{"np", t.Rmdir},
	} {
		dir := path.Join(tpg, part.dir)
		entries, err := t.List(dir, configfs.Directory, "")
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := part.remove(path.Join(dir, e.Name)); err != nil {
				return err
			}
		}
	}
	return t.Rmdir(tpg)
}

func (t tree) removeBackstore(n targetPaths) error {
	err := t.Rmdir(n.backstore)
	if errors.Is(err, syscall.EBUSY) {
		return fault.New(fault.Precondition, "backstore %s is mapped by another target: remove that target first: %w", n.backstore, err)
	}
	return err
}
