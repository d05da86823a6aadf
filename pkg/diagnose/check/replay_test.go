package check

import "testing"

func TestJournalReplay(t *testing.T) {
	const installed, loaded = "lib/modules/6.1/modules.dep", "sys/module/loop/"
	modules := files{"proc/sys/kernel/osrelease": "6.1", installed: "kernel/drivers/md/dm-snapshot.ko:", loaded: ""}
	dmsetup := tools{"dmsetup": {}}
	checkRows(t, []row{
		{"complete", modules, dmsetup, OK, nil},
		{"no dmsetup", modules, nil, Warn, []string{"missing dmsetup, so", "apt install dmsetup"}},
		{"no dm_snapshot", modules.without(installed), dmsetup, Warn, []string{"missing module dm_snapshot, so"}},
		{"no loop", modules.without(loaded), dmsetup, Warn, []string{"missing module loop, so"}},
		{"all missing", nil, nil, Warn, []string{"dmsetup, module dm_snapshot, module loop", "module package"}},
		{"NixOS", files{"etc/os-release": "ID=nixos"}, nil, Warn, []string{"pkgs.lvm2"}},
	}, (*Checker).journalReplay)
}
