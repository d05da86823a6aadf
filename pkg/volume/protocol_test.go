package volume

import (
	"fmt"
	"testing"
)

func TestAnUnknownProtocolHasNoKind(t *testing.T) {
	for name, want := range map[string]Kind{"nfs": Filesystem, "iscsi": Disk, "": 0, "NFS": 0} {
		if got := KindOf(name); got != want {
			t.Errorf("%q has the kind %d, want %d", name, got, want)
		}
	}
	if got := fmt.Sprint(Protocols(), Filesystem.Protocols(), Disk.Protocols()); got != "[nfs iscsi nvme] [nfs] [iscsi nvme]" {
		t.Errorf("the protocols are %s", got)
	}
}
