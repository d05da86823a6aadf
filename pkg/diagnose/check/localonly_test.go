package check

import (
	"context"
	"net"
	"regexp"
	"strings"
	"testing"
)

func checkLocalOnly(t *testing.T, tl tools, protocols ...string) []Finding {
	t.Helper()
	c := newTestChecker(t, storageFiles.with(files{"etc/os-release": "ID=talos\n"}), tl)
	c.cfg.LocalOnly, c.cfg.Protocols = true, protocols
	c.dial = func(context.Context, string, string) (net.Conn, error) { return nil, context.DeadlineExceeded }
	return append(c.Keys(), c.Run(t.Context())...)
}

func TestLocalOnlyHostNeedsNoNetwork(t *testing.T) {
	network := regexp.MustCompile(`nfs|iscsi|nvme|exportfs|mountd|configfs|portal|address|isolation|nftables|multipath|chap|boot order|distribution`)
	list := checkLocalOnly(t, healthy(""), "nfs", "iscsi", "nvme")
	for _, f := range list {
		if network.MatchString(f.Name) {
			t.Errorf("got %+v", f)
		}
	}
	want(t, named(t, list, "exports of tank"), OK, "local-only")
	want(t, named(t, list, "tool zpool"), Fail, "siderolabs/zfs")
	want(t, named(t, list, "tool mkfs.ext4"), Warn)
	want(t, named(t, list, "lvm"), OK)
}

func TestLocalDatasetsNeedOnlyZFS(t *testing.T) {
	for _, f := range checkLocalOnly(t, healthy("").with("zpool"), "nfs") {
		if strings.HasPrefix(f.Name, "tool ") && f.Status != OK {
			t.Errorf("got %+v", f)
		}
	}
}

func TestLocalDisksNeedAFilesystem(t *testing.T) {
	want(t, named(t, checkLocalOnly(t, healthy(""), "iscsi"), "tool blkid"), Fail, "siderolabs/util-linux-tools")
}

func TestLocalOnlyHostReportsNetworkPublications(t *testing.T) {
	list := checkLocalOnly(t, healthy(volumeText("a", uuidA, "iscsi", true)), "iscsi")
	want(t, named(t, list, "exports of tank"), Fail, "still published over the network")
}
