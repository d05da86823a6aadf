package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/volume"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// backupDialog is the outcome of a command below `tarn backup`. requests has one line of JSON for each call.
type backupDialog struct {
	stdout, stderr, requests string
	hasFailed                bool
}

// serveCommands plays a daemon, and returns the flags with which a command finds it.
func serveCommands(t *testing.T, commands *admin.Server, socketOf func(config.Config) (string, error)) []string {
	t.Helper()
	root, err := os.MkdirTemp("", "tarn") // t.TempDir can exceed the length limit of a socket path
	rig.Must(t, err)
	t.Cleanup(func() { os.RemoveAll(root) })
	args, set := []string{"--pool=tank=tank/csi", "--address=" + rig.Address, "--host-root=" + root}, &pflag.FlagSet{}
	flags := config.Bind(set)
	rig.Must(t, set.Parse(args))
	cfg, err := flags.Load()
	rig.Must(t, err)
	socket, err := socketOf(cfg)
	rig.Must(t, err)
	rig.Must(t, os.MkdirAll(filepath.Dir(socket), 0o700))
	l, err := net.Listen("unix", socket)
	rig.Must(t, err)
	server := commands.HTTP(t.Context())
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
	return args
}

// runBackupCommand runs a command against a daemon that answers each call with the result.
func runBackupCommand(t *testing.T, line string, result backup.Result) backupDialog {
	t.Helper()
	var commands admin.Server
	var requests output
	method := admin.Method[json.RawMessage, admin.Progress, backup.Result](strings.ToUpper(line[:1]) + strings.Fields(line)[0][1:] + "Backups")
	method.Handle(&commands, func(_ context.Context, request json.RawMessage, _ backup.Progress) (backup.Result, error) {
		_, err := fmt.Fprintf(&requests, "%s\n", request)
		return result, err
	})
	args := serveCommands(t, &commands, api.Socket)

	var stdout, stderr strings.Builder
	cmd := command(t, append(strings.Fields("backup "+line), args...)...)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(cmd.Env, "TZ=UTC"), &stdout, &stderr
	err := cmd.Run()
	return backupDialog{stdout.String(), stderr.String(), strings.TrimSpace(requests.String()), err != nil}
}

func restoredDisk() backup.Result {
	owner := volume.Owner{Namespace: "shop", Claim: "db", Volume: "pvc-1"}
	return backup.Result{Backups: []backup.Row{{
		ID: "b1", Target: "offsite", Entry: catalog.Entry{Backup: catalog.Backup{Owner: owner, Time: time.Date(2030, 1, 31, 0, 0, 5, 0, time.UTC)}},
		Restored: &record.Recoverable{
			Volume: volume.Volume{ID: "tank/pvc-1", CapacityBytes: rig.GiB}, Name: "pvc-1", Protocol: volume.ISCSI, Owner: owner,
			Capabilities: []volume.Capability{rig.AsBlock(volume.SingleNodeWriter)},
		},
	}}}
}

func TestBackupRefusesUnclearArguments(t *testing.T) {
	t.Parallel()
	for line, words := range map[string]string{
		"init offsite":                           "offsite",
		"forget --yes":                           "nothing is selected",
		"forget --yes --before=3d":               "nothing is selected",
		"forget --yes shop/db --before=":         "--before is empty",
		"forget --yes shop/db --before=6m":       "it must be like",
		"forget --yes --expired --namespace=":    "--namespace is empty",
		"restore":                                "--all",
		"restore --all shop/db":                  "--all",
		"restore shop/db --as=":                  "--as is empty",
		"restore shop/db --to-kms=":              "--to-kms is empty",
		"restore shop/db --at=noon":              "it must be like",
		"restore --all --plaintext --to-kms=a":   "cannot combine",
		"restore --all --storage-class=smb=fast": "must be one of",
		"restore shop/db --salvage":              "does not offer SalvageBackups",
		"restore shop/db --path=a":               "both --path and --to",
		"restore shop/db --path=a --to=b --as=c": "without --as",
	} {
		if d := runBackupCommand(t, line, backup.Result{}); !d.hasFailed || d.requests != "" || !strings.Contains(d.stderr, words) {
			t.Errorf("%s: want %q and no call, got %+v", line, words, d)
		}
	}
}

func TestBackupSendsItsArguments(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"run a b -n shop --target=x":              `{"names":["a","b"],"namespace":"shop","target":"x"}`,
		"verify --subset=5%":                      `{"subset":"5%"}`,
		"restore --all --at=2030-01-31 --dry-run": `{"typedAt":"2030-01-31T23:59:59Z","at":"2030-01-31T23:59:59Z","dryRun":true}`,
		"restore a --as=b --to-pool=c --to-kms=d": `{"names":["a"],"as":"b","pool":"c","kms":"d"}`,
		"restore a --path=b,c --to=d --plaintext": `{"names":["a"],"plaintext":true,"to":"d","paths":["b,c"]}`,
		"forget a --before=2030-01-31":            `{"names":["a"],"before":"2030-01-31T00:00:00Z"}`, // nobody confirms
		"forget --expired --yes --dry-run":        `{"expired":true}`,
		"forget --damaged --yes":                  `{"damaged":true}` + "\n" + `{"damaged":true,"apply":true,"confirmed":["b1"]}`,
	} {
		if d := runBackupCommand(t, line, restoredDisk()); d.requests != want {
			t.Errorf("%s: want the calls %s, got %+v", line, want, d)
		}
	}
}

func TestPartlyFailedRestorePrintsItsManifests(t *testing.T) {
	t.Parallel()
	result := restoredDisk()
	result.Failures, result.Warnings = []string{"cannot restore shop/web"}, []string{"an older one is used"}
	for class, want := range map[string]string{"--storage-class=iscsi=fast": "fast", "": `""`} {
		d := runBackupCommand(t, "restore --all "+class, result)
		documents := strings.Split(d.stdout, "---\n")
		if !d.hasFailed || len(documents) != 3 || documents[0] != "" || strings.Contains(d.stderr, "cannot grow") != (class == "") {
			t.Fatalf("got %+v", d)
		}
		wantWords(t, d.stderr, "cannot restore shop/web", "warning: an older one", "2030-01-31T00:00:05Z")
		wantWords(t, documents[1], "kind: PersistentVolume\n", "volumeHandle: tank/pvc-1", "name: db")
		wantWords(t, documents[2], "kind: PersistentVolumeClaim", "name: db", "namespace: shop", "volumeName: pvc-1", "volumeMode: Block",
			"- ReadWriteOnce", "storage: 1Gi", "storageClassName: "+want)
	}
}

func TestWideBackupListShowsTheCost(t *testing.T) {
	t.Parallel()
	result := restoredDisk()
	b := &result.Backups[0]
	b.Suspect, b.Segments.Digest = true, "0a"
	b.SetData(b.Data, 8<<20, 3<<10)
	wantWords(t, runBackupCommand(t, "list -o wide", result).stdout, "suspect", "segments", "8Mi", "3Ki")
	wantWords(t, runBackupCommand(t, "run --json", result).stdout, `"readBytes": 8388608`, `"uploadedBytes": 3072`)
	if text := runBackupCommand(t, "list", result).stdout; strings.Contains(text, "READ") {
		t.Errorf("the plain table is\n%s", text)
	}
}

func TestBackupListShowsDamageAndPrintsJSON(t *testing.T) {
	t.Parallel()
	result := restoredDisk()
	result.Backups[0].Damaged = true
	wantWords(t, runBackupCommand(t, "list", result).stdout, "shop/db", "damaged")
	wantWords(t, runBackupCommand(t, "list --json", backup.Result{}).stdout, `"backups": []`)
	wantWords(t, runBackupCommand(t, "restore --all --json", result).stdout, `"id": "b1"`, `"damaged": true`, `"id": "tank/pvc-1"`)
}
