package ready

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus/hooks/test"

	"github.com/tarn-csi/tarn/pkg/datapath/attach"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

type attacher struct {
	attach.Attacher
	err error
}

func (a attacher) Ready(context.Context) error { return a.err }

var (
	noISCSI = attacher{err: errors.New("no iscsiadm")}
	noNFS   = attacher{err: errors.New("no nfs4")}
)

func newChecker(t *testing.T, attachers map[string]attach.Attacher, isStorageHost bool) (*Checker, *test.Hook) {
	t.Helper()
	log, entries := test.NewNullLogger()
	records := stagerecord.Store{Dir: t.TempDir()}
	if err := records.Open(); err != nil {
		t.Fatal(err)
	}
	return New(Config{Attachers: attachers, Records: records, IsStorageHost: func() (bool, error) { return isStorageHost, nil }, Log: log}), entries
}

func TestANodeIsReadyIfItCanServeAVolume(t *testing.T) {
	type protocols = map[string]attach.Attacher
	onlyNFS, neither := protocols{"nfs": attacher{}, "iscsi": noISCSI}, protocols{"nfs": noNFS, "iscsi": noISCSI}
	share := &stagerecord.Stage{Protocol: "nfs", Target: attach.Target{Server: "192.0.2.10", Share: "/tank/a"}}
	disk := &stagerecord.Stage{Protocol: "iscsi", Target: attach.Target{IQN: "iqn.2026-01.example:a"}}
	localDisk := &stagerecord.Stage{Protocol: "iscsi", Target: attach.Target{Dataset: "tank/csi/a"}}
	for name, c := range map[string]struct {
		attachers     protocols
		isStorageHost bool
		staged        *stagerecord.Stage
		want          string
	}{
		"all protocols":                       {attachers: protocols{"nfs": attacher{}, "iscsi": attacher{}}, staged: disk},
		"one protocol":                        {attachers: onlyNFS},
		"one protocol with its volume":        {attachers: onlyNFS, staged: share},
		"a local disk needs no protocol":      {attachers: onlyNFS, isStorageHost: true, staged: localDisk},
		"only local access":                   {attachers: neither, isStorageHost: true},
		"localOnly":                           {},
		"no way":                              {attachers: neither, want: "this node has no usable protocol: no iscsiadm\nno nfs4"},
		"a staged volume has lost its own":    {attachers: onlyNFS, staged: disk, want: "volume tank/a is staged on this node, but no iscsiadm"},
		"local access does not replace a way": {attachers: neither, isStorageHost: true, staged: share, want: "volume tank/a is staged on this node, but no nfs4"},
	} {
		t.Run(name, func(t *testing.T) {
			checker, _ := newChecker(t, c.attachers, c.isStorageHost)
			if c.staged != nil {
				c.staged.VolumeID, c.staged.StagingPath, c.staged.Type = "tank/a", "/stage", "mount"
				if err := checker.cfg.Records.SaveStage(c.staged); err != nil {
					t.Fatal(err)
				}
			}
			got := ""
			if err := checker.Check(t.Context()); err != nil {
				got = err.Error()
			}
			if got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestANodeThatCannotKeepRecordsIsNotReady(t *testing.T) {
	checker, _ := newChecker(t, nil, true)
	checker.cfg.Records.Dir += "/gone"
	if err := checker.Check(t.Context()); !strings.Contains(fmt.Sprint(err), "stage records") {
		t.Errorf("got %v", err)
	}
}

func TestAProtocolIsLoggedWhenItChanges(t *testing.T) {
	attachers := map[string]attach.Attacher{}
	checker, entries := newChecker(t, attachers, true)
	for _, a := range []attacher{noISCSI, noISCSI, {}, {}, noISCSI} {
		attachers["iscsi"] = a
		if err := checker.Check(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	var got []string
	for _, e := range entries.AllEntries() {
		got = append(got, fmt.Sprint(e.Level, " ", e.Data["protocol"], " ", e.Data["error"]))
	}
	if want := []string{"warning iscsi no iscsiadm", "info iscsi <nil>", "warning iscsi no iscsiadm"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
