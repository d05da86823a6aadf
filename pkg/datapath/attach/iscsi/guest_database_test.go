//go:build guest

package iscsi

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// plant creates a file, and removes it at the end of the test.
func plant(t *testing.T, path, content string) {
	t.Helper()
	must(os.MkdirAll(filepath.Dir(path), 0o700))
	must(os.WriteFile(path, []byte(content), 0o600))
	t.Cleanup(func() { must(os.RemoveAll(path)) })
}

func TestGuestAttachSurvivesDatabaseFaults(t *testing.T) {
	disk := export(t, size, portal4).allow(guestInitiator, nil)
	database := realhost.ISCSIDatabase()
	record := "/nodes/" + disk.iqn + "/127.0.0.1,3260"
	attach := func(t *testing.T) string {
		t.Helper()
		var log strings.Builder
		l := disk
		l.t = t
		l.attachFor(guestAttacher(&log), l.target(portal4), nil)
		return log.String()
	}
	t.Run("lock and empty record of a killed iscsiadm", func(t *testing.T) {
		plant(t, "/run/lock/iscsi/lock.write", "")
		plant(t, database+record, "")
		attach(t)
	})
	t.Run("unreadable record of another target", func(t *testing.T) {
		plant(t, database+"/nodes/iqn.2026-01.io.example:other", "")
		if log := attach(t); !strings.Contains(log, "--login: exit status 6") {
			t.Errorf("the login did not exit with 6:\n%s", log)
		}
	})
	t.Run("an upgrade moved the database", func(t *testing.T) {
		iface := "/ifaces/" + interfaceName(guestInitiator)
		must(os.RemoveAll(database + iface))
		for _, old := range guestAttacher(io.Discard).databases {
			if old != database {
				plant(t, old+iface, "iface.initiatorname = "+guestInitiator+"\n")
				plant(t, old+record, "# BEGIN RECORD 2.1.8\n# END RECORD\n")
			}
		}
		attach(t)
	})
}

// On a read-only filesystem, even the removal of a missing file fails.
func TestGuestReadOnlyEtcDoesNotBlockTheRemovalOfRecords(t *testing.T) {
	etc, writable := t.TempDir(), t.TempDir()
	record := filepath.Join(writable, "nodes", testIQN)
	must(errors.Join(os.Mkdir(etc+"/nodes", 0o700), os.MkdirAll(record, 0o700), unix.Mount(etc, etc, "", unix.MS_BIND, "")))
	t.Cleanup(func() { must(unix.Unmount(etc, 0)) })
	must(unix.Mount("", etc, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""))
	if err := (&Attacher{databases: []string{etc, writable}}).removeIgnoredRecords(testIQN); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(record); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the record is left: %v", err)
	}
}
