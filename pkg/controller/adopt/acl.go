package adopt

// warnAboutACLs warns of a dataset from FreeBSD or TrueNAS, because OpenZFS on Linux treats its kind of ACLs as off (zfsprops(7)).
func (a *adoption) warnAboutACLs() {
	if acltype, _ := a.dataset.Stored("acltype"); acltype == "nfsv4" {
		a.warn("Linux does not enforce the NFSv4 ACLs of volume %s: check the owners and modes of its files", a.id)
	}
}
