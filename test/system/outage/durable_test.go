//go:build vm

package outage

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/tarn-csi/tarn/test/lab"
)

// durableCases lists commands whose files must survive a power loss. Each has a filesystem of its own at $d, because a
// sync by another command would commit the whole journal.
var durableCases = []struct{ name, script string }{
	{"master-key", "bin/tarn key --create --master-key-file $d/new/tarn/master.key"},
	{"node-key", "bin/tarn key node-1 --master-key-file /media/master-key/new/tarn/master.key --output $d/node.key"},
	{"kms-keys", "bin/tarn kms rotate --key-file $d/new/kms.keys"},
	{"init-config", "mount -m --bind $d /etc/tarn"}, // the next case writes to it
	{"init-units", "mount --bind $d /etc/systemd/system; modprobe nfs; hack/vm/services start nfs; bin/tarn init --yes --mode node --protocols nfs --address 127.0.0.1"},
}

// hostPrograms replaces the programs that the guest lacks. Like the real programs, they sync nothing.
const hostPrograms = `
install /dev/stdin /usr/local/bin/systemctl <<'END'
#!/bin/bash -e
case $* in
  show*tarn.service) echo LoadState=loaded ;;
  enable*) cd /etc/systemd/system; mkdir -p multi-user.target.wants; ln -s "${@:2}" multi-user.target.wants ;;
  'restart tarn') setsid -f tarn serve &>/run/tarn.log ;;
esac
END
ln -s $PWD/bin/tarn /usr/local/bin
`

const listFiles = `cd /media; { find . -printf '%p %M %l\n'; find . -type f -exec md5sum {} +; } | sort`

// durableFlags returns the flags for a guest that runs durableCases. They must follow the flags of two other disks.
func durableFlags(t *testing.T) []string {
	dir := t.TempDir()
	var flags []string
	for _, c := range durableCases {
		file := filepath.Join(dir, c.name)
		lab.Output(t, "", "/sbin/mke2fs", "-q", "-t", "ext4", "-E", "lazy_itable_init=0", file, "8M")
		flags = append(flags, "--disk", file)
	}
	return flags
}

// mountDurable returns a script that mounts the filesystems without periodic commits.
func mountDurable() string {
	script := "echo 0 >/proc/sys/vm/dirty_writeback_centisecs\n"
	for i, c := range durableCases {
		script += fmt.Sprintf("mount -m -t ext4 -o noatime,commit=3600 /dev/disk/by-id/virtio-disk%d /media/%s\n", 2+i, c.name)
	}
	return script
}

// writeDurableFiles runs durableCases and returns a list of their files.
func writeDurableFiles(g *lab.Guest) string {
	g.Sh(mountDurable() + hostPrograms)
	for _, c := range durableCases {
		g.Sh("exec >&2; d=/media/" + c.name + "; " + c.script)
	}
	return g.Sh(listFiles)
}

func wantDurableFiles(g *lab.Guest, before string) {
	if difference, err := g.Try(mountDurable() + listFiles + " | diff <(echo " + lab.Quote(before) + ") -"); err != nil {
		g.T.Errorf("the power loss changed Tarn's files: %v\n%s", err, difference)
	}
}
