package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
)

func TestSavedKeysPassThroughPipes(t *testing.T) {
	dir := t.TempDir()
	keys := func(file []byte, args ...string) ([]byte, error) {
		cmd := command(t, append([]string{"keys", args[0], "--mode=controller", "--pool=tank=tank/csi", "--address=192.0.2.10", "--state-dir=" + dir, "--run-dir=" + dir}, args[1:]...)...)
		cmd.Stdin, cmd.Stderr = strings.NewReader("correct horse battery\n"+string(file)), t.Output()
		return cmd.Output()
	}
	want, err := chap.CreateKey(dir + "/master.key")
	if err != nil {
		t.Fatal(err)
	}
	isRecorded := func() bool { _, err := os.Stat(dir + "/last-save.json"); return err == nil }
	sent, err := keys(nil, "save", "--unconfirmed")
	if err != nil || isRecorded() {
		t.Fatalf("an unconfirmed save must succeed without a record: %v", err)
	}
	if _, err := keys(sent[:len(sent)/2], "confirm"); err == nil || isRecorded() {
		t.Fatal("half a file counts as saved")
	}
	if _, err := keys(sent, "confirm"); err != nil || !isRecorded() {
		t.Fatalf("a confirmed save is not recorded: %v", err)
	}
	file, err := keys(nil, "save")
	if err != nil || os.Remove(dir+"/master.key") != nil {
		t.Fatal(err)
	}
	if _, err := keys(file, "restore", "--secret=offsite"); err == nil {
		t.Error("a Secret without an item is accepted")
	}
	out, err := keys(file, "restore")
	if got, _ := chap.ReadKey(dir + "/master.key"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%v: %s", err, out)
	}
}
