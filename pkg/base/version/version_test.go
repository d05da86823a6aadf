package version

import (
	"runtime/debug"
	"testing"
)

func TestCommitOf(t *testing.T) {
	for _, c := range []struct {
		module   string
		settings []debug.BuildSetting
		commit   string
	}{
		{"(devel)", nil, ""},
		{"v1.2.0", nil, ""},
		{"v1.2.0", []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}}, "0123456789ab"},
		{"v1.2.1-0.20260102030405-0123456789ab", nil, "0123456789ab"},
	} {
		if got := commitOf(&debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings}); got != c.commit {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
