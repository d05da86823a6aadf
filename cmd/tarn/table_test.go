package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/controller/keyring"
	"github.com/tarn-csi/tarn/pkg/controller/orphan"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// wantRows compares a table with rows in which one space separates the columns.
func wantRows(t *testing.T, table *strings.Builder, err error, want ...string) {
	t.Helper()
	rows := strings.Split(strings.TrimSpace(table.String()), "\n")
	for i, row := range rows {
		rows[i] = strings.Join(strings.Fields(row), " ")
	}
	if got := strings.Join(rows, "\n"); err != nil || got != strings.Join(want, "\n") {
		t.Errorf("the table is\n%s\nwant\n%s\nerror: %v", got, strings.Join(want, "\n"), err)
	}
	table.Reset()
}

func TestTheTableOfVolumes(t *testing.T) {
	var out strings.Builder
	list := []report.Entry{
		{ID: "tank/v", Owner: volume.Owner{Namespace: "shop", Claim: "claim"}, Protocol: "nfs", SizeBytes: 1 << 30, UsedBytes: 5 << 20, Snapshots: 1, ForeignSnapshots: 2, Export: "none"},
		{ID: "tank/w", Owner: volume.Owner{Namespace: "shop", Pod: "web-0"}, Ephemeral: true, Protocol: "iscsi", SizeBytes: 1 << 30, UsedBytes: 28 << 10, PublishedTo: []string{"a@192.0.2.21"}, Export: "open"},
	}
	wantRows(t, &out, printVolumes(&out, list), "VOLUME OWNER PROTOCOL SIZE USED SNAPSHOTS PUBLISHED TO EXPORT CONDITION",
		"tank/v shop/claim nfs 1Gi 5Mi 1, 2 foreign - none OK", "tank/w pod shop/web-0 (ephemeral) iscsi 1Gi 28Ki 0 a open OK")

	list = []report.Entry{{ID: "tank/a", KMS: "vault", Locked: true}, {ID: "tank/b", KMS: "vault"}, {ID: "tank/c"}}
	wantRows(t, &out, printVolumes(&out, list), "VOLUME OWNER PROTOCOL SIZE USED SNAPSHOTS PUBLISHED TO EXPORT KMS CONDITION",
		"tank/a - - 0 0 0 - - vault (locked) OK", "tank/b - - 0 0 0 - - vault OK", "tank/c - - 0 0 0 - - - OK")
}

func TestTheTableOfKeys(t *testing.T) {
	var out strings.Builder
	err := printKeyStatus(&out, keyring.Status{KMS: []keyring.KMSEntry{{Name: "local", KeyID: "2"}}, Volumes: []keyring.Entry{
		{Holder: keyring.Holder{Volume: "tank/a", Dataset: "a", Deleted: true}, EncryptionRoot: "a", KMS: "local", KeyID: "2", State: "current"},
		{Holder: keyring.Holder{Volume: "tank/c", Dataset: "c"}, EncryptionRoot: "a", KMS: "local", KeyID: "1", State: "outdated", Locked: true},
	}})
	wantRows(t, &out, err, "KMS CURRENT KEY ID HEALTH", "local 2 OK", "", "VOLUME KMS KEY ID STATE LOCKED SHARES KEY OF",
		"tank/a (deleted) local 2 current no -", "tank/c local 1 outdated yes tank/a (deleted)")
}

func TestTablesContainNoControlCharacters(t *testing.T) {
	const text = "a\x1b[2J\r\n\t\f\u009b\u202e\xffz"
	var out strings.Builder
	err := errors.Join(printOrphans(&out, []orphan.Orphan{{Name: text, Why: text}}),
		printVolumes(&out, []report.Entry{{Protocol: text, PublishedTo: []string{text}, Conditions: []volume.Condition{{Message: text}}}}))
	if got := out.String(); err != nil || strings.ContainsAny(got, "\x1b\r\t\f\u009b\u202e") || strings.Count(got, "\n") != 4 {
		t.Errorf("got %q, %v", got, err)
	}
}
