package main

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
)

func TestMistakesOnTheCommandLineAreExplained(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"serve tarn.yaml":                "with --config FILE",
		"tarn.yaml":                      "tarn serve --config FILE",
		"--config tarn.yaml":             "begin with a command",
		"volume --json":                  "use `tarn volumes`",
		"adopt":                          "missing: the usage is `tarn adopt DATASET",
		"unpublish tank/a":               "tarn unpublish VOLUME NODE",
		"key a b":                        `unexpected argument "b"`,
		"key --create --output a":        "--output needs a node",
		"serve --events false":           "--FLAG=false",
		"serve --log_level=debug":        "use --log-level",
		"serve -config=a":                "use --config",
		"serve --config":                 "--config needs a value",
		"serve --operation-timeout=soon": `--operation-timeout is "soon"; it must be a duration such as 30s`,
		"check --json=maybe":             "true or false",
		"adopt t/a --size=big":           "1.5Gi",
		"adopt t/a --size=1.5Gi --block=no --mode=node --http-address=0": "tarn: warning: HTTP is disabled",
	} {
		if out, err := command(t, strings.Fields(args)...).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("tarn %s: %v: %s", args, err, out)
		}
	}
}

func TestUnknownCommandsSuggestTheRightOnes(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"restore":                "rollback, recover, backup restore, pool restore, keys restore, trash restore",
		"migrate tank --to nas2": "pool migrate",
		"migrat":                 "pool migrate",
		"import tank/data":       "adopt, keys import",
		"setup":                  "init, ha setup",
		"serv":                   "serve",
		"pool stats":             "pool status",
	} {
		out, err := command(t, strings.Fields(args)...).CombinedOutput()
		var got []string
		for _, match := range regexp.MustCompile("(?:`|\n  )tarn (.+?)(?:`|  )").FindAllStringSubmatch(string(out), -1) {
			got = append(got, match[1])
		}
		if err == nil || strings.Join(got, ", ") != want {
			t.Errorf("tarn %s: %v: %s", args, err, out)
		}
	}
}

func TestCommandsForPoolsReportMissingZFS(t *testing.T) {
	t.Parallel()
	_, statErr := os.Stat("/proc/spl/kstat/zfs")
	for _, args := range []string{"volumes", "volumes --pv-yaml", "snapshots", "top --interval=0.1", "orphans", "adopt absent/data", "keys status", "trash list"} {
		dir := t.TempDir()
		out, err := command(t, append(strings.Fields(args), "--pool=p=absent/csi", "--address=192.0.2.10", "--run-dir="+dir, "--state-dir="+dir)...).CombinedOutput()
		if blamesZFS := strings.Contains(string(out), "ZFS module is not loaded") && !strings.Contains(string(out), "import"); err == nil || blamesZFS != (statErr != nil) {
			t.Errorf("tarn %s: %v: %s", args, err, out)
		}
	}
}

func TestServeLogsWarnings(t *testing.T) {
	t.Parallel()
	// The wrong root ends the process after the configuration is read.
	dir := t.TempDir()
	out, err := command(t, "serve", "--mode=node", "--log-format=json", "--http-address=0", "--state-dir="+dir, "--host-root="+dir).CombinedOutput()
	if !strings.Contains(string(out), `"level":"warning","msg":"HTTP is disabled because httpAddress is 0`) {
		t.Errorf("%v: %s", err, out)
	}
}

func TestKeyWritesAPrivateFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	masterFile, nodeFile := filepath.Join(dir, "master.key"), filepath.Join(dir, "worker-1")
	master, err := chap.CreateKey(masterFile)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(nodeFile, []byte("old"), 0o644); err != nil {
		t.Fatal(err)
	}
	for target, ok := range map[string]bool{nodeFile: true, dir + "/./master.key": false, dir: false} {
		out, err := command(t, "key", "--master-key-file", masterFile, "worker-1", "--output", target).Output()
		if (err == nil) != ok || len(out) > 0 {
			t.Errorf("%s: %v: %s", target, err, out)
		}
	}
	for path, want := range map[string]chap.Key{masterFile: master, nodeFile: chap.NodeKey(master, "worker-1")} {
		if got, err := chap.ReadKey(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s holds another key: %v", path, err)
		}
		if st, err := os.Stat(path); err != nil || st.Mode() != 0o600 {
			t.Errorf("%s: %v, %v", path, st, err)
		}
	}
}
