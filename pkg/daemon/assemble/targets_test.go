package assemble

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
)

func TestATargetWorksOnceItsSecretsExist(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(dir+name, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	write("/program", "#!/bin/sh\ncase $1/$RESTIC_PASSWORD in version/*) echo restic 0.18.1;; */right) echo [];; *) exit 12;; esac\n")
	targets := []config.BackupTarget{{Name: "a", Repository: dir, Secrets: dir + "/env", Timeout: time.Minute}}
	c := config.Config{StateDir: t.TempDir(), RunDir: t.TempDir(), Backup: config.Backup{Restic: dir + "/program", Targets: targets}}
	repository := OpenBackupTargets(c)(run.New(quiet.Logger())).repositories["a"]
	if _, err := repository.Snapshots(t.Context(), "tag"); !strings.Contains(fmt.Sprint(err), dir+"/env") {
		t.Errorf("without secrets: %v", err)
	}
	write("/env", "RESTIC_PASSWORD=right")
	if _, err := repository.Snapshots(t.Context(), "tag"); err != nil {
		t.Error(err)
	}
}
