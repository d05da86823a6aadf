package zfs

import "testing"

func TestOnlyOlderVersionsKeepOpenDevices(t *testing.T) {
	for version, want := range map[string]bool{
		"2.1.11-1+deb12u1\n": true, "2.2.6-1\n": true, "2.2.7-pve1\n": false, "2.2.10-1\n": false, "2.3.0-1\n": false, "unknown": false,
	} {
		if got := keepsOpenDevices(version); got != want {
			t.Errorf("%q: got %t", version, got)
		}
	}
}

func TestTheModuleDecidesOnlyTheDefaultVolmode(t *testing.T) {
	for modes, want := range map[[2]string]bool{
		{"full", "2"}: true, {"geom", "2"}: true, {"default", "1"}: true, {"default", "2"}: false, {"dev", "1"}: false, {"none", "1"}: false,
		{"default", "0"}: true, {"default", "3"}: false,
	} {
		if got := allowsPartitions(modes[0], modes[1]); got != want {
			t.Errorf("%q: got %t", modes, got)
		}
	}
}
