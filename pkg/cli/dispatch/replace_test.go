package dispatch

import (
	"fmt"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/backup/replace"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestAnOlderBackupInANamespaceGetsAWarning(t *testing.T) {
	item := func(namespace, backup string, hour int64) replace.Item {
		return replace.Item{Owner: volume.Owner{Namespace: namespace}, Backup: backup, Time: time.Unix(hour*3600, 0)}
	}
	items := []replace.Item{item("shop", "db", 50), item("shop", "wal", 2), item("shop", "", 0), item("blog", "pages", 1)}
	warnOfLags(items)
	if got := fmt.Sprint(items[0].Warnings, items[1].Warnings, items[2].Warnings, items[3].Warnings); got != "[] [the backup is 48h0m0s older than another in its namespace] [] []" {
		t.Error(got)
	}
}
