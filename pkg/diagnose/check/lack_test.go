package check

import (
	"context"
	"maps"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// nodeFiles and nodeTools describe a node that lacks nothing for NFS and iSCSI.
var (
	nodeFiles = files{
		"sys/module/nfs/": "", "sys/module/nfsv4/": "", "sys/module/iscsi_tcp/": "", "sys/module/ext4/": "", "sys/module/xfs/": "",
		"sys/module/dm_snapshot/": "", "sys/module/loop/": "",
		"proc/net/unix": iscsidSocket, "etc/iscsi/initiatorname.iscsi": "InitiatorName=iqn.2026-01.io.example:a",
	}
	nodeTools = tools{}.with("iscsiadm", "blkid", "dmsetup", "mkfs.ext4", "fsck.ext4", "resize2fs", "mkfs.xfs", "xfs_growfs")
)

func (f tools) with(names ...string) tools {
	m := maps.Clone(f)
	for _, name := range names {
		m[name] = toolResult{}
	}
	return m
}

func (f tools) without(names ...string) tools {
	m := maps.Clone(f)
	for _, name := range names {
		delete(m, name)
	}
	return m
}

// newNode returns the Checker of a node that has staged these volumes.
func newNode(t *testing.T, f files, tl tools, staged ...stagerecord.Stage) *Checker {
	t.Helper()
	c := newTestChecker(t, f, tl)
	c.cfg.Mode, c.cfg.Pools = config.Node, nil
	store := stagerecord.Store{Dir: c.host.path(filepath.Join(c.cfg.StateDir, "node"))}
	if err := store.Open(); err != nil {
		t.Fatal(err)
	}
	for _, r := range staged {
		r.VolumeID = "tank/a"
		if err := store.SaveStage(&r); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// wantOnly asserts that exactly one check of the node service is not OK.
func wantOnly(t *testing.T, c *Checker, line string, status Status, words ...string) {
	t.Helper()
	var list []Finding
	got := map[string]Status{}
	for _, p := range c.nodeProbes() {
		list = append(list, collect(t, p.do)...)
	}
	for _, f := range list {
		if f.Status != OK {
			got[f.Name] = f.Status
		}
	}
	if diff := cmp.Diff(map[string]Status{line: status}, got); diff != "" {
		t.Fatalf("(-want +got)\n%s", diff)
	}
	want(t, named(t, list, line), status, words...)
}

func TestAMissingPackageFailsOnlyIfAStagedVolumeNeedsIt(t *testing.T) {
	var (
		nfs   = stagerecord.Stage{Protocol: volume.NFS, FSType: "nfs"}
		ext4  = stagerecord.Stage{Protocol: volume.ISCSI, FSType: "ext4"}
		xfs   = stagerecord.Stage{Protocol: volume.ISCSI, FSType: "xfs"}
		block = stagerecord.Stage{Protocol: volume.ISCSI, Type: volume.Block.String()}
		local = stagerecord.Stage{Protocol: volume.ISCSI, FSType: "ext4", Target: attach.Target{Dataset: "tank/csi/a"}}
	)
	for _, r := range []struct {
		line, text         string
		files              files
		tools              tools
		unaffected, needed stagerecord.Stage
	}{
		{"tool iscsiadm", "cannot mount iSCSI volumes: run `apt install open-iscsi`",
			nodeFiles.without("proc/net/unix", "etc/iscsi/initiatorname.iscsi"), nodeTools.without("iscsiadm"), local, block},
		{"iscsid", "LXC container, so this node cannot mount iSCSI volumes: run this node in a virtual machine",
			nodeFiles.with(files{"proc/1/environ": "TERM=linux\x00container=lxc\x00"}), nodeTools.without("iscsiadm"), nfs, ext4},
		{iscsiModuleLine, "cannot mount iSCSI volumes", nodeFiles.without("sys/module/iscsi_tcp/"), nodeTools, nfs, ext4},
		{nfsModulesLine, "cannot mount NFS volumes", nodeFiles.without("sys/module/nfsv4/"), nodeTools, ext4, nfs},
		{"tool mkfs.xfs", "cannot mount new XFS volumes: run `apt install xfsprogs`", nodeFiles, nodeTools.without("mkfs.xfs", "xfs_growfs"), ext4, xfs},
		{"tool resize2fs", "cannot expand ext4 volumes", nodeFiles, nodeTools.without("resize2fs"), xfs, ext4},
		{"tool blkid", "cannot mount ext4 and XFS volumes", nodeFiles, nodeTools.without("blkid"), block, xfs},
		{filesystemModulesLine, "cannot mount XFS volumes", nodeFiles.without("sys/module/xfs/"), nodeTools, ext4, xfs},
	} {
		t.Run(r.line, func(t *testing.T) {
			wantOnly(t, newNode(t, r.files, r.tools, r.unaffected), r.line, Warn, r.text)
			wantOnly(t, newNode(t, r.files, r.tools, r.needed), r.line, Fail, "has staged tank/a")
		})
	}
}

func TestANodeThatCanMountNothingFails(t *testing.T) {
	for _, tool := range []string{"iscsiadm", "blkid"} {
		c := newNode(t, nodeFiles, nodeTools.without(tool))
		c.cfg.Protocols = []string{volume.ISCSI}
		wantOnly(t, c, "tool "+tool, Fail)
	}
}

// `tarn demo` checks one protocol at a time, without a pool, and skips those that fail.
func TestOnlyAHostWithAPoolCanDoWithoutAnyProtocol(t *testing.T) {
	c := newTestChecker(t, nodeFiles, nodeTools.without("iscsiadm"))
	c.cfg.Protocols = []string{volume.ISCSI}
	wantOnly(t, c, "tool iscsiadm", Warn)
	c.cfg.Pools = nil
	wantOnly(t, c, "tool iscsiadm", Fail)
}

func TestAMissingPackageFailsIfARecordIsUnreadable(t *testing.T) {
	damaged := nodeFiles.with(files{"var/lib/tarn/node/stage-a-b.json": "{"})
	wantOnly(t, newNode(t, damaged, nodeTools.without("iscsiadm")), "tool iscsiadm", Fail, "stage-a-b.json")
}

func TestANodeWithoutISCSIHasNoOtherLineAboutIt(t *testing.T) {
	c := newNode(t, nodeFiles, nodeTools.without("iscsiadm"))
	c.cfg.PortalHints = []string{"192.0.2.10"}
	c.dial = func(context.Context, string, string) (net.Conn, error) { return nil, context.DeadlineExceeded }
	list := c.Run(t.Context())
	want(t, named(t, list, "portal 192.0.2.10:2049"), Fail)
	for _, f := range list {
		if strings.HasPrefix(f.Name, "iscsi") || strings.HasSuffix(f.Name, ":3260") {
			t.Errorf("got %+v", f)
		}
	}
}

func TestAStorageHostFailsWithoutItsServers(t *testing.T) {
	c := newTestChecker(t, nodeFiles, nodeTools)
	c.dial = func(context.Context, string, string) (net.Conn, error) { return nil, context.DeadlineExceeded }
	list := c.Run(t.Context())
	want(t, named(t, list, "tool exportfs"), Fail, "nfs-kernel-server")
	want(t, named(t, list, "iscsi target modules"), Fail)
}
