package bugreport

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
)

func TestAPartThatFailsOrHangsDoesNotStopTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		parts := []Part{{"hung", func(context.Context) ([]byte, error) { <-release; return nil, nil }}, Text("half", "some", errors.New("broken"))}
		for range 20 { // select chooses at random between a result and the timeout
			parts = append(parts, Text("good", "all", nil))
		}
		got := Collect(ctx, parts)
		if !strings.Contains(got[0].Error, "in time") || got[1].Error != "broken" || string(got[1].Content) != "some" {
			t.Errorf("%+v", got[:2])
		}
		for _, f := range got[2:] {
			if f.Error != "" || f.Bytes != 3 {
				t.Errorf("%+v", f)
			}
		}
	})
}

func TestFilesOmitThePasswordsNextToThem(t *testing.T) {
	const tpg, session = "sys/kernel/config/target/iscsi/iqn.a/tpgt_1/", "sys/class/iscsi_session/session1/"
	root := t.TempDir()
	for path, content := range map[string]string{
		tpg + "enable": "enabled", tpg + "np/192.0.2.10:3260/iser": "0", tpg + "acls/iqn.b/info": "LOGGED_IN", session + "targetname": "iqn.a",
		tpg + "auth/password": "secret", tpg + "acls/iqn.b/auth/password": "secret", tpg + "acls/iqn.b/auth/password_mutual": "secret",
		session + "password": "secret", session + "password_in": "secret", "sys/kernel/config/target/iscsi/discovery_auth/password": "secret",
	} {
		path = filepath.Join(root, path)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content+"\n"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	content, err := files("all", root, slices.Concat(versionFiles, exportFiles, sessionFiles)).Read(t.Context())
	want := "== /" + session + "targetname\niqn.a\n== /" + tpg + "acls/iqn.b/info\nLOGGED_IN\n== /" + tpg + "enable\nenabled\n== /" + tpg + "np/192.0.2.10:3260\n\n"
	if got := strings.ReplaceAll(string(content), root, ""); err != nil || got != want {
		t.Errorf("%v:\n%s", err, got)
	}
}

func TestLinesThatCanHoldPasswordsAreOmitted(t *testing.T) {
	for _, c := range []struct {
		filter        func([]byte) []byte
		kept, omitted []string
	}{
		{storageLines, []string{
			"<3>[  242.1] INFO: task txg_sync:812 blocked for more than 120 seconds.",
			"<5>[   90.0] nfs: server 192.0.2.10 not responding, still trying",
			"<6>[   91.0][  T12]  connection1:0: detected conn error (1020)",
			"<6>EXT4-fs (sda): recovery complete",
		}, []string{
			"<6>[    0.0] Command line: root=/dev/sda netroot=iscsi:user:secret@192.0.2.1::::iqn",
			"<5>[    0.0] Kernel command line: iscsi_password=secret nfs: x",
			"<6>[    1.0]     iscsi_password=secret",
			`<5>[   10.0] audit: type=1309 argc=3 a0="iscsiadm" a2="secret"`,
			"<28>[   11.0] systemd[1]: a warning with a secret",
			"<4 a cut line with a secret",
		}},
		{volumeMounts, []string{
			"tank/csi/a /tank/csi/a zfs rw 0 0",
			`192.0.2.10:/tank/csi/a /mnt/a\040b nfs4 rw,vers=4.2 0 0`,
		}, []string{
			"https://user:secret@example.org /mnt/zfs fuse rw 0 0",
			"",
		}},
	} {
		for _, line := range slices.Concat(c.kept, c.omitted) {
			if kept := len(c.filter([]byte(line+"\n"))) > 0; kept != slices.Contains(c.kept, line) {
				t.Errorf("kept is %t for %q", kept, line)
			}
		}
	}
}

func TestJournalOfAnOlderVersionLosesItsWrappedKeys(t *testing.T) {
	dir := t.TempDir()
	script := `#!/bin/sh
echo 'command="zfs create -o tarn:key={\"ciphertext\":\"a secret\"} tank/v"'
echo 'command="zfs set tarn:key.0f.1=secret tank/v"'
echo 'msg=serving'
`
	if err := os.WriteFile(filepath.Join(dir, "journalctl"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	got, err := journal(run.New(quiet.Logger())).Read(t.Context())
	if want := "command=\"zfs create -o tarn:key=[masked]\ncommand=\"zfs set tarn:key.0f.1=[masked]\nmsg=serving\n"; err != nil || string(got) != want {
		t.Errorf("%v:\n%s", err, got)
	}
}
