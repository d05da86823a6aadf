package record

import (
	"fmt"
	"testing"

	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

func TestEachListKeepsItsLatestDeletions(t *testing.T) {
	properties := map[string]zfs.Property{}
	add := func(uuid string) bool {
		s, isNew := DestroyedSetting(zfs.NewDataset("tank/csi/"+IncomingDir, properties), uuid)
		if isNew {
			properties[s.Name] = zfs.Property{Value: s.Value, Source: "local"}
		}
		return isNew
	}
	uuids := []string{fmt.Sprintf("ac%030x", 0)}
	for i := range 17 {
		uuids = append(uuids, fmt.Sprintf("ab%030x", i))
	}
	for _, uuid := range uuids {
		if first, second := add(uuid), add(uuid); !first || second {
			t.Errorf("%s is not new exactly once", uuid)
		}
	}
	for i, uuid := range uuids {
		if got := ListsDestroyed(properties[DestroyedProperty(uuid)].Value, uuid); got != (i != 1) {
			t.Errorf("deletion %d is listed: %t", i, got)
		}
	}
}
