package check

import (
	"slices"
	"strings"
	"testing"
)

func TestBlockCloningWarnsOnlyWhereItMisreads(t *testing.T) {
	for _, c := range []struct {
		version, enabled string
		warns            bool
	}{
		{"2.1.11-1+deb12u1", "", false}, {"2.2.0-1", "", true}, {"2.2.11-1", "0", false}, {"2.2.11-1", "1", true},
		{"2.3.6-1", "1", true}, {"2.3.6-1", "0", false}, {"2.3.8-pve1", "1", true}, {"2.3.9-1", "1", false}, {"2.3.10-1", "1", false},
		{"2.4.0-rc1", "1", true}, {"2.4.3-1", "1", true}, {"2.4.4-1", "1", false}, {"3.0.0", "1", false}, {"", "1", false},
	} {
		host := files{"sys/module/zfs/version": c.version + "\n"}
		if c.enabled != "" {
			host["sys/module/zfs/parameters/zfs_bclone_enabled"] = c.enabled + "\n"
		}
		probes := nfsChecks{newTestChecker(t, host, nil)}.storageProbes()
		list := collect(t, probes[slices.IndexFunc(probes, func(p probe) bool { return p.name == cloningLine })].do)
		if (len(list) > 0) != c.warns {
			t.Errorf("%+v: got %+v", c, list)
		}
		for _, f := range list {
			if want(t, f, Warn, "2.3.9, 2.4.4"); strings.Contains(f.Advice, "zfs_bclone_enabled=0") != (c.enabled != "") {
				t.Errorf("%+v: the advice is %q", c, f.Advice)
			}
		}
	}
}

func TestBlockCloningIsHarmlessWithoutTheFeature(t *testing.T) {
	for _, c := range []struct {
		state, feature string
		warns          bool
	}{{"ONLINE", "disabled", false}, {"ONLINE", "enabled", true}, {"ONLINE", "active", true}, {"SUSPENDED", "disabled", true}} {
		host := files{"sys/module/zfs/version": "2.3.6-1\n", "proc/spl/kstat/zfs/tank/state": c.state + "\n"}
		checker := newTestChecker(t, host, tools{"zpool get -H -p -o value feature@block_cloning tank": {out: c.feature + "\n"}})
		if list := collect(t, checker.blockCloning); (len(list) > 0) != c.warns {
			t.Errorf("%+v: got %+v", c, list)
		}
	}
}
