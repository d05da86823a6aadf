package check

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func TestHostsOfAPoolAreCompared(t *testing.T) {
	c := newTestChecker(t, files{"sys/module/zfs/": ""}, nil)
	c.cfg.Hosts, c.cfg.Directory.Servers = config.Hosts{{Name: "a"}}, []string{"a", "b"}
	answer := func(host string, state directory.State, cfg config.Config, key string) directory.Answer {
		return directory.Answer{Server: host, Reports: []directory.Report{{
			Key: directory.Key{Pool: "tank", Protocol: "nfs"}, Host: host, HostID: "id-" + host, State: state, Addresses: []string{host + ":2049"},
			Identity: cfg.Identity(cfg.Pools[0], chap.Key(strings.Repeat(key, chap.KeySize))),
		}}}
	}
	compare := func(b directory.Answer) Finding {
		return named(t, c.Directories([]directory.Answer{answer("a", directory.Exported, c.cfg, "k"), b}, nil), "hosts of pool tank")
	}
	pool := func(ctx context.Context, add func(...Finding)) { c.pool(ctx, c.cfg.Pools[0], add) }

	want(t, compare(answer("b", directory.Online, c.cfg, "k")), OK, "a and b")
	want(t, named(t, collect(t, pool), "pool tank"), OK, "served by b")
	want(t, compare(directory.Answer{Server: "b", Err: errors.New("refused")}), Warn, "cannot move")
	want(t, named(t, collect(t, pool), "pool tank"), Warn, "zpool import tank")

	clone := answer("b", directory.Online, c.cfg, "k")
	clone.Reports[0].HostID = "id-a"
	want(t, compare(clone), Fail, "a and b have the same hostid", "zgenhostid -f")
	want(t, compare(answer("a", directory.Exported, c.cfg, "k")), Warn, "cannot move") // one host answers twice

	a, b := answer("a", directory.Exported, c.cfg, "k"), answer("b", directory.Online, c.cfg, "k")
	a.Reports[0].Identity["the key id of KMS local"] = "1-a"
	want(t, named(t, c.Directories([]directory.Answer{a, b}, nil), "hosts of pool tank"), OK) // b has an older version
	b.Reports[0].Identity["the key id of KMS local"] = "1-b"
	want(t, named(t, c.Directories([]directory.Answer{a, b}, nil), "hosts of pool tank"), Fail, `KMS local is "1-a" on a, but "1-b" on b`, "KMS keys")

	other := c.cfg
	other.Instance, other.IQNPrefix, other.DriverName, other.KMS = "x", "x", "x", []config.KMS{{Name: "x"}}
	want(t, compare(answer("b", directory.Online, other, "x")), Fail, "master key is", "instance is", "iqnPrefix is", "driverName is", "kms is")
	both := []directory.Answer{answer("a", directory.Online, c.cfg, "k"), answer("b", directory.Online, c.cfg, "k")}
	want(t, named(t, c.Directories(both, nil), "hosts of pool tank"), Fail, "zpool export")
}

func TestHostsThatReplicateNeedTheirOwnIDsOnlyForSharedDisks(t *testing.T) {
	checkRows(t, []row{
		{name: "own disks", tools: tools{"zpool get": {out: "off\n"}}, want: OK},
		{name: "multihost", tools: tools{"zpool get": {out: "on\n"}}, want: Fail, words: []string{"the same hostid"}},
	}, func(c *Checker) (found Finding) {
		c.cfg.Hosts, c.cfg.Replication.Hosts = config.Hosts{{Name: "a"}}, []string{"a", "b"}
		var reports []directory.Report
		for _, host := range c.cfg.Replication.Hosts {
			reports = append(reports, directory.Report{Host: host, HostID: "1", Addresses: []string{host}, Identity: c.cfg.Identity(c.cfg.Pools[0], nil)})
		}
		want(t, c.sameHosts("tank", reports), Warn, "the same hostid", "the same disks")
		client, err := zfs.New(c.run, commandTimeout)
		if err != nil {
			t.Fatal(err)
		}
		c.movable(t.Context(), client, c.cfg.Pools[0], func(f ...Finding) { found = f[0] })
		reports[1].Identity["instance"] = "other"
		want(t, c.sameHosts("tank", reports), Fail, "instance is")
		reports[1].HasFailover = true
		want(t, c.sameHosts("tank", reports), Fail, "the same hostid")
		return found
	})
}

func TestMultihostAndHostID(t *testing.T) {
	checkRows(t, []row{
		{name: "on", tools: tools{"zpool get": {out: "on\n"}}, want: OK},
		{name: "off", tools: tools{"zpool get": {out: "off\n"}}, want: Warn, words: []string{"zpool set multihost=on tank"}},
	}, func(c *Checker) (found Finding) {
		c.cfg.Hosts, c.cfg.Directory.Servers = config.Hosts{{Name: "a"}}, []string{"a", "b"}
		client, err := zfs.New(c.run, commandTimeout)
		if err != nil {
			t.Error(err)
		}
		c.movable(t.Context(), client, c.cfg.Pools[0], func(f ...Finding) { found = f[0] })
		return found
	})
	checkRows(t, []row{
		{name: "file", files: files{"etc/hostid": "\x01\x02\x02\x01"}, want: OK, words: []string{"01020201"}},
		{name: "parameter", files: files{"sys/module/spl/parameters/spl_hostid": "17\n"}, want: OK, words: []string{"00000011"}},
		{name: "none", files: files{"sys/module/spl/parameters/spl_hostid": "0\n"}, want: Warn, words: []string{"zgenhostid"}},
	}, (*Checker).hostID)
}
