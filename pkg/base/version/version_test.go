package version

import (
	"runtime/debug"
	"testing"
)

func TestIdentifyBuild(t *testing.T) {
	const pseudo = "v1.2.1-0.20260102030405-0123456789ab"
	checkout := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}}
	for _, c := range []struct {
		module          string
		settings        []debug.BuildSetting
		version, commit string
	}{
		{"(devel)", nil, "", ""},
		{"v1.2.0", nil, "v1.2.0", ""},
		{"v1.2.0", checkout, "v1.2.0", "0123456789ab"},
		{pseudo, nil, pseudo, "0123456789ab"},
	} {
		version, commit := identifyBuild(&debug.BuildInfo{Main: debug.Module{Version: c.module}, Settings: c.settings})
		if version != c.version || commit != c.commit {
			t.Errorf("%+v: got %q and %q", c, version, commit)
		}
	}
}
