package followup

import "testing"

func TestABackupFromBeforeARebindCounts(t *testing.T) {
	claim, backups := Claim{ID: "tank/pvc-2", SizeBytes: 2}, []Backup{{Volume: "tank/pvc-1", CurrentVolume: "tank/pvc-2", SizeBytes: 1}}
	if lack := claim.Lack(backups); lack != "" || !claim.HasGrown(backups) {
		t.Errorf("got %q, or the claim has not grown", lack)
	}
}
