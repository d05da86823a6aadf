package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
)

func TestSlipBetweenKeyAndKeysRevealsNoKey(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	masterFile, backup := filepath.Join(dir, "master.key"), filepath.Join(dir, "volume-keys.json")
	master, err := chap.CreateKey(masterFile)
	if err != nil || os.WriteFile(backup, []byte("{}"), 0o600) != nil {
		t.Fatal(err)
	}
	run := func(args string) (string, error) {
		cmd := command(t, strings.Fields(args)...)
		cmd.Env = append(cmd.Env, "TARN_MASTER_KEY_FILE="+masterFile)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	slips := map[string]string{
		"key Status":                    "use `tarn keys status`",
		"key status --json":             "use `tarn keys status`",
		"key rekey tank/a":              "use `tarn keys rekey`",
		"key export --output " + backup: "use `tarn keys export`",
		"key create":                    "use `tarn key --create`",
		"keys worker-1":                 "use `tarn key NODE`",
		"keys worker-1 --output a":      "use `tarn key NODE`",
		"keys --create":                 "use `tarn key --create`",
		"keys stauts":                   "use `tarn keys status`",
		"keys verify worker-1 --jso":    "use --json",
	}
	for _, c := range keysCommand().Commands() {
		slips["key "+c.Name()] = "use `tarn key -- " + c.Name() + "`"
	}
	for args, want := range slips {
		if out, err := run(args); err == nil || !strings.Contains(out, want) {
			t.Errorf("tarn %s: %v: %s", args, err, out)
		}
	}
	if text, err := os.ReadFile(backup); err != nil || string(text) != "{}" {
		t.Errorf("the backup was replaced: %v", err)
	}
	if out, err := run("key -- status"); err != nil || out != chap.NodeKey(master, "status").Hex()+"\n" {
		t.Errorf("the node named status gets no key: %v", err)
	}
}
