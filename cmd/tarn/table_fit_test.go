package main

import (
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func wantOnPage(t *testing.T, text string) {
	t.Helper()
	for line := range strings.Lines(text) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 120 || !utf8.ValidString(line) {
			t.Fatalf("a line has %d columns:\n%s", n, text)
		}
	}
}

func TestTablesFitThePageWithAnyNames(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	name := func(most int) string { return strings.Repeat("ä", random.IntN(most)) }
	const widest = 1023 << 30
	for range 200 {
		owner := volume.Owner{Namespace: name(20), Claim: name(70)}
		var out strings.Builder
		err := errors.Join(
			printVolumes(&out, []report.Entry{{
				ID: "tank/" + name(48), Owner: volume.Owner{Claim: name(60)}, Protocol: "iscsi", SizeBytes: widest, DataBytes: widest, SnapshotBytes: widest,
				ReservedBytes: widest, ForeignSnapshots: 9999, PublishedTo: []string{name(63), name(63)}, Export: "missing", KMS: name(40), Locked: true,
				Conditions: []volume.Condition{{Message: strings.Repeat("word ", 60)}},
			}}),
			printSnapshots(&out, []report.SnapshotEntry{{
				Owner: owner, Volume: "tank/" + name(48), VolumeDeleted: true, Name: name(200), Kind: "foreign", UsedBytes: widest, DataBytes: widest,
			}}, time.Now(), false))
		if err != nil {
			t.Fatal(err)
		}
		wantOnPage(t, out.String())
	}
}

func TestUsualNamesStayUsable(t *testing.T) {
	const uid = "0b9c7f3e-52d1-4c8a-9e41-7a6d2f80c5b3"
	owner, now := volume.Owner{Namespace: "shop", Claim: "data-postgres-0"}, time.Now()
	var out strings.Builder
	err := printSnapshots(&out, []report.SnapshotEntry{
		{Owner: owner, Volume: "tank/pvc-" + uid, Name: "snapshot-" + uid, Kind: "tarn", Created: now.Add(-50 * time.Hour), UsedBytes: 5 << 20, DataBytes: 1 << 30, Clones: []string{"tank/w"}},
		{Volume: "tank/gone", VolumeDeleted: true, Name: "auto", Kind: "foreign", Created: now.Add(-119 * time.Minute)},
	}, now, false)
	wantRows(t, &out, err, "CLAIM VOLUME SNAPSHOT KIND AGE USED DATA CLONES",
		"shop/data-postgres-0 tank/pvc-0b9c... snapshot-"+uid+" tarn 2d 5Mi 1Gi 1", "(deleted) tank/gone auto foreign 119m 0 0 0")
	err = printVolumes(&out, []report.Entry{{Owner: owner, ID: "tank/pvc-" + uid, Protocol: "iscsi", PublishedTo: []string{"worker-1"}, Export: "open"}})
	wantOnPage(t, out.String())
	wantRows(t, &out, err, "CLAIM VOLUME PROTOCOL PUBLISHED TO EXPORT", "shop/data-postgres-0 tank/pvc-"+uid+" iscsi worker-1 open", "",
		"CLAIM VOLUME SIZE DATA SNAPSHOTS RESERVED", "shop/data-postgres-0 tank/pvc-"+uid+" 0 0 0 0")
}

func TestEmptyList(t *testing.T) {
	for _, c := range []struct {
		format string
		unread error
		want   string
	}{{"", nil, "no volumes\n"}, {formatWide, nil, "no volumes\n"}, {formatJSON, nil, "[]\n"}, {"", io.EOF, ""}} {
		var out strings.Builder
		o := &printer{command: &cobra.Command{}, format: c.format}
		o.command.SetOut(&out)
		if err := printList(o, []report.Entry{}, c.unread, "no volumes", printVolumes); err != nil || out.String() != c.want {
			t.Errorf("%+v: got %q, %v", c, out.String(), err)
		}
	}
}
