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
		{ID: "tank/v", Owner: volume.Owner{Namespace: "shop", Claim: "claim"}, Protocol: "nfs", SizeBytes: 1 << 30, UsedBytes: 6 << 20,
			DataBytes: 1 << 20, SnapshotBytes: 2 << 20, ReservedBytes: 3 << 20, Snapshots: 1, ForeignSnapshots: 2, Export: "none",
			Conditions: []volume.Condition{{Severity: volume.Degraded, Reason: "PoolDegraded", Message: "see zpool"}}},
		{ID: "tank/w", Owner: volume.Owner{Namespace: "shop", Pod: "web-0"}, Ephemeral: true, Protocol: "iscsi", SizeBytes: 1 << 30, DataBytes: 28 << 10, PublishedTo: []string{"a@192.0.2.21"}, Export: "open"},
	}
	const header = "CLAIM VOLUME PROTOCOL SIZE DATA SNAPSHOTS RESERVED PUBLISHED TO EXPORT"
	wantRows(t, &out, printVolumes(&out, list), header,
		"shop/claim tank/v nfs 1Gi 1Mi 2Mi (3) 3Mi - none", "pod shop/web-0 (ephemeral) tank/w iscsi 1Gi 28Ki 0 0 a open",
		"", "shop/claim (tank/v): DEGRADED PoolDegraded: see zpool")
	wantRows(t, &out, printWideVolumes(&out, list[:1]), header+" USED SNAPSHOT COUNT DATASET UUID CLIENTS CONDITION",
		"shop/claim tank/v nfs 1Gi 1Mi 2Mi (3) 3Mi - none 6Mi 1, 2 foreign - - - DEGRADED PoolDegraded: see zpool")

	list = []report.Entry{{ID: "tank/a", KMS: "vault", Locked: true}, {ID: "tank/b", KMS: "vault"}, {ID: "tank/c"}}
	wantRows(t, &out, printVolumes(&out, list), header+" KMS",
		"- tank/a - 0 0 0 0 - - vault (locked)", "- tank/b - 0 0 0 0 - - vault", "- tank/c - 0 0 0 0 - - -")
}

func TestTheTableOfKeys(t *testing.T) {
	var out strings.Builder
	err := printKeyStatus(&out, keyring.Status{KMS: []keyring.KMSEntry{{Name: "local", KeyID: "2"}}, Volumes: []keyring.Entry{
		{KeyedDataset: keyring.KeyedDataset{Volume: "tank/a", Dataset: "a", Deleted: true}, EncryptionRoot: "a", KMS: "local", KeyID: "2", State: "current"},
		{KeyedDataset: keyring.KeyedDataset{Volume: "tank/c", Dataset: "c"}, EncryptionRoot: "a", KMS: "local", KeyID: "1", State: "outdated", Locked: true},
	}})
	wantRows(t, &out, err, "KMS CURRENT KEY ID HEALTH", "local 2 OK", "", "VOLUME KMS KEY ID STATE LOCKED SHARES KEY OF",
		"tank/a (deleted) local 2 current no -", "tank/c local 1 outdated yes tank/a (deleted)")
}

func TestTablesContainNoControlCharacters(t *testing.T) {
	const text = "a\x1b[2J\r\n\t\f\u009b\u202e\xffz"
	var out strings.Builder
	err := errors.Join(printOrphans(&out, []orphan.Orphan{{Name: text, Why: text}}),
		printVolumes(&out, []report.Entry{{Protocol: text, PublishedTo: []string{text}, Conditions: []volume.Condition{{Message: text}}}}))
	if got := out.String(); err != nil || strings.ContainsAny(got, "\x1b\r\t\f\u009b\u202e") || strings.Count(got, "\n") != 6 {
		t.Errorf("got %q, %v", got, err)
	}
}
