package plugin

import "testing"

// newGrownWorld has the claim data, which has grown since its backup, and two claims without a backup.
func newGrownWorld(t *testing.T) *world {
	w := newWorld(t)
	w.addClaim("cache", "zfs")
	w.addClaim("foreign", "ceph")
	w.Objects["persistentvolumes//pv-data"]["spec"].(map[string]any)["capacity"] = map[string]any{"storage": "2Gi"}
	w.Replies["backup list"] = reply{Out: []byte(`{"backups": [{"volume": "tank/pv-data", "uuid": "0123456789abcdef0123456789abcdef", "sizeBytes": 1073741824}]}`)}
	return w
}

func TestARestoreNamesClaimsWithoutABackupAndGrowsTheOthers(t *testing.T) {
	const grows, lacks = "backup grow tank/pv-data=2147483648\n", "claim shop/cache has no backup"
	w := newGrownWorld(t)
	for selection, want := range map[string][]string{
		"-A": {grows, lacks}, "-n shop": {grows, lacks}, "data cache": {grows, lacks}, "cache": {"!backup grow", lacks},
		"data": {grows, "!" + lacks}, "0123456789abcdef0123456789abcdef": {grows, "!" + lacks},
		"-A --dry-run": {"!backup grow", lacks}, "-n shop --as trial/": {"!backup grow", lacks}, "-n blog": {"!backup grow", "!" + lacks},
	} {
		w.expect("backup restore "+selection, 0, append(want, "!shop/foreign")...)
	}
}

func TestTheExitStatusIsThatOfTheRestore(t *testing.T) {
	w := newGrownWorld(t)
	w.Replies["backup grow"] = reply{Status: 1, Err: "tarn: the pool is full"}
	w.expect("backup restore -A", 0, "may be smaller than their claims", "the pool is full")
	w.Replies["backup restore"] = reply{Status: 3}
	w.expect("backup restore -A", 3, "backup grow")
	w.Forbidden = "get persistentvolumeclaims"
	w.expect("backup restore -A", 3, "cannot check that each claim has a backup")
}
