package zfs

import "testing"

func TestMountpointFor(t *testing.T) {
	for _, c := range []struct {
		dir, altroot, want string
		fits               bool
	}{
		{"/tank/csi", "", "/tank/csi", true},
		{"/tank/csi", "/", "/tank/csi", true},
		{"/mnt/tank", "/mnt", "/tank", true},
		{"/mnt/tank", "/mnt/", "/tank", true},
		{"/mnt", "/mnt", "/", true},
		{"/mnt2/tank", "/mnt", "/mnt2/tank", false},
		{"none", "/mnt", "none", true},
		{"legacy", "", "legacy", true},
	} {
		if got, fits := MountpointFor(c.dir, c.altroot); got != c.want || fits != c.fits {
			t.Errorf("%+v gives %q, %t", c, got, fits)
		}
	}
}
