package monitoring

import (
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func TestEachVolumeShowsItsLastBackup(t *testing.T) {
	list, last := []report.Volume{pageSeen("a"), pageSeen("b"), pageSeen("c")}, time.Now().Add(-5*time.Minute)
	list[0].Backup = report.Backup{Target: "offsite", Since: time.Unix(1, 0), Last: last, IntervalSeconds: 3600}
	list[1].Backup = report.Backup{Target: "offsite", Since: time.Unix(2, 0), IntervalSeconds: 3600}
	const ofVolume = "tarn_volume_backup_timestamp_seconds claim= namespace= pool=tank volume=tank/"
	got := scrapeWith(t, sources(list...), 10, usageOf(list...))
	want(t, got, map[string]float64{ofVolume + "a": timestamp(last), ofVolume + "b": 0, "tarn_backup_oldest_timestamp_seconds pool=tank target=offsite": 2})

	rows := open(t, sources(list...), "/").all("volumes", "tr")
	mustSay(t, words(rows[1]), "last backup 5m ago")
	mustSay(t, words(rows[2]), "no backup yet, overdue")
	mustSay(t, words(rows[3]), "no backup")
	if _, found := got[ofVolume+"c"]; found {
		t.Error("a volume without a target shows a backup")
	}
}

func TestAVolumeWithoutBackupIsNeitherGreenNorAProblem(t *testing.T) {
	lacking, ephemeral := pageSeen("a"), pageSeen("b")
	ephemeral.Ephemeral = true
	want(t, scrapeWith(t, sources(lacking, ephemeral), 0, report.Usage{}), map[string]float64{"tarn_volumes_without_backup pool=tank": 1})
	d := open(t, sources(lacking), "/")
	mustSay(t, d.text("state"), "healthy")
	for _, span := range d.all("volumes", "span") {
		if class := attribute(span, "class"); class != "" {
			t.Errorf("%q has the class %s", words(span), class)
		}
	}
}
