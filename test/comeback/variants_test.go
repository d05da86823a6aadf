//go:build guest && long

package comeback

import "testing"

func TestISCSI(t *testing.T) {
	playAll(t, map[string]story{
		"LinkFirst":        {kind: iscsiExt4, linkFirst: true},
		"Rollback":         {kind: iscsiExt4, rollback: true, stageFirst: true, nodeRestarts: true},
		"NoCHAP":           {kind: iscsiExt4, chap: "none", oldPodEnds: true, byCommand: true},
		"Secrets":          {kind: iscsiExt4, chap: "secrets"},
		"SecretsOnRawDisk": {kind: iscsiBlock, chap: "secrets", linkFirst: true, rollback: true},
		"XFS":              {kind: kind{protocol: "iscsi", fsType: "xfs"}},
		"OnePod":           {kind: kind{protocol: "iscsi", fsType: "ext4", onePod: true}},
		"Directory":        {kind: iscsiExt4, directory: true},
	})
}

// Only Debian 13 authenticates.
func TestNVMe(t *testing.T) {
	playAll(t, map[string]story{
		"LinkFirst":  {kind: nvmeExt4, linkFirst: true},
		"Rollback":   {kind: nvmeExt4, rollback: true, stageFirst: true, nodeRestarts: true},
		"OldPodEnds": {kind: nvmeExt4, oldPodEnds: true, byCommand: true},
		"RawDisk":    {kind: nvmeBlock},
		"Directory":  {kind: nvmeExt4, directory: true},
	})
}

func TestNFS(t *testing.T) {
	nfs3 := kind{protocol: "nfs", mountOption: "nfsvers=3"}
	playAll(t, map[string]story{
		"LinkFirst":         {kind: nfs4, linkFirst: true},
		"Rollback":          {kind: nfs4, rollback: true, stageFirst: true, nodeRestarts: true},
		"OldPodEnds":        {kind: nfs4, oldPodEnds: true, byCommand: true},
		"Directory":         {kind: nfs4, directory: true},
		"Version3":          {kind: nfs3},
		"Version3LinkFirst": {kind: nfs3, linkFirst: true, rollback: true, oldPodEnds: true},
	})
}

func TestTwoPaths(t *testing.T) {
	playAll(t, map[string]story{
		"iSCSI":          {kind: iscsiExt4, twoPaths: true},
		"iSCSILinkFirst": {kind: iscsiBlock, twoPaths: true, linkFirst: true, stageFirst: true},
		"iSCSIDirectory": {kind: iscsiExt4, twoPaths: true, directory: true, linkFirst: true},
		"NVMe":           {kind: nvmeExt4, twoPaths: true},
		"NVMeLinkFirst":  {kind: nvmeExt4, twoPaths: true, linkFirst: true, rollback: true},
	})
}

// Version 0.6.0 publishes and stages the volume.
func TestUpgrade(t *testing.T) {
	released := settings{releasedHost: true, releasedNode: true}
	playAll(t, map[string]story{
		"iSCSI":     {kind: iscsiExt4, settings: released},
		"NVMe":      {kind: nvmeExt4, settings: released},
		"NFS":       {kind: nfs4, settings: released},
		"iSCSILate": {kind: iscsiExt4, settings: released, upgradeLate: true, stageFirst: true},
		"NFSLate":   {kind: nfs4, settings: released, upgradeLate: true, stageFirst: true},
	})
}

// A node of version 0.6.0 would log in with the identity that all publications shared. It needs no change for NFS.
func TestAnOlderNodeWaitsForItsUpgrade(t *testing.T) {
	for _, k := range []kind{iscsiExt4, nvmeExt4, nfs4} {
		t.Run(k.protocol, func(t *testing.T) {
			s := newSite(t, k.protocol, settings{releasedNode: true})
			v := s.create("new", k)
			v.publish()
			err := v.stage()
			if t.Log(err); (err != nil) != k.isDisk() {
				t.Fatalf("the older node's stage gives %v, want an error: %t", err, k.isDisk())
			}
			s.restart(s.node)
			v.up(newPod)
			v.finishNewPod()
		})
	}
}
