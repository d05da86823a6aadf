package check

import (
	"slices"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
)

func TestNodeComparesItsPoolsWithTheHosts(t *testing.T) {
	c := newTestChecker(t, files{}, nil)
	c.cfg.Mode, c.cfg.Directory.Pools = config.Node, map[string][]string{"pair": {"a", "b"}, "grown": {"b", "c"}, "mistyped": {"a", "b"}}
	var answers []directory.Answer
	for host, pools := range map[string]string{"a": "pair grown single", "b": "pair grown forgotten", "c": "grown forgotten"} {
		a := directory.Answer{Server: host}
		for pool := range strings.FieldsSeq(pools) {
			a.Reports = append(a.Reports, directory.Report{Key: directory.Key{Pool: pool}, Host: host, Addresses: []string{host + ":2049"}})
		}
		answers = append(answers, a)
	}
	found := c.Directories(answers, nil)
	want(t, named(t, found, "hosts of pool pair"), OK)
	want(t, named(t, found, "hosts of pool grown"), Warn, "not follow the pool to a")
	want(t, named(t, found, "hosts of pool forgotten"), Warn, "under each of its hosts")
	want(t, named(t, found, "hosts of pool mistyped"), Warn, "fewer than two")
	if slices.ContainsFunc(found, func(f Finding) bool { return f.Name == "hosts of pool single" }) {
		t.Errorf("a pool with one host has a finding: %v", found)
	}
}
