package verify

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/lock"
)

func onHost(t *testing.T, name string, test func(*testing.T, *host)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newHost(t)) }) })
}

func (h *host) want(ctx context.Context, t *testing.T, want Record, problem string) {
	t.Helper()
	got, err := h.Verifier.Run(ctx)
	wantError(t, err, problem)
	if last, err := Last(t.Context(), h, h.Pool); err != nil || last.Result != got.Result || last.Result != "" && last != got {
		t.Errorf("stored %+v, %v; want %+v", last, err, got)
	}
	if got.Time, got.Host = (time.Time{}), ""; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDamagedStandbyStaysUntouched(t *testing.T) {
	damaged, pending := Record{Result: ActiveDamaged}, Record{Result: StandbyDamaged, DamagedBytes: blockBytes}
	for name, c := range map[string]struct {
		prepare func(*host)
		want    Record
		problem string
	}{
		"on the standby":      {func(h *host) { h.role = "Secondary" }, Record{}, "verify` on b"},
		"without the pool":    {func(h *host) { h.exported = true }, Record{}, "not active"},
		"stale standby":       {func(h *host) { h.peerDisk = "Inconsistent" }, Record{}, "not both"},
		"another comparison":  {func(h *host) { h.connection = verifying }, Record{}, "state VerifyS"},
		"no algorithm":        {func(h *host) { h.show = strings.ReplaceAll(h.show, "verify-", "") }, Record{}, "verify-alg"},
		"algorithm not saved": {func(h *host) { h.connect = "" }, Record{}, "verify-alg"},
		"shared disks":        {func(h *host) { h.Volumes = 0 }, Record{Result: Clean}, ""},
		"scrub finds errors":  {func(h *host) { h.scrubs, h.marked[usedBlock] = []string{failedScrub}, true }, damaged, ""},
		"degraded pool":       {func(h *host) { h.poolState = "DEGRADED" }, damaged, ""},
		"damaged files":       {func(h *host) { h.dataErrors = "1 data errors" }, damaged, ""},
		"endless healing":     {func(h *host) { h.scrubs = []string{healingScrub, healingScrub} }, Record{Result: ActiveDamaged, ScrubRepaired: true}, ""},
		"canceled scrub":      {func(h *host) { h.scrubs = []string{"scrub canceled on Tue"} }, Record{}, "canceled"},
		"earlier scrub runs":  {func(h *host) { h.scan, h.scrubs = "scrub in progress", []string{failedScrub} }, damaged, ""},
		"earlier scrub waits": {func(h *host) { h.scan, h.scrubs = "scrub paused", []string{cleanScrub, failedScrub} }, damaged, ""},
		"move during a scrub": {func(h *host) { h.scrubs = []string{failedScrub}; h.on("zpool scrub", func() { h.exported = true }) }, Record{}, "not active"},
		"lost connection":     {func(h *host) { h.on("drbdsetup verify", func() { h.peerDisk = "DUnknown" }) }, Record{}, "not both"},
		"move before repair":  {func(h *host) { h.on("crm_resource", func() { h.role = "Secondary" }) }, pending, "not active"},
		"changed file":        {func(h *host) { h.on("zdb", func() { h.connect = "" }) }, pending, "verify-alg"},
	} {
		onHost(t, name, func(t *testing.T, h *host) {
			h.differs[usedBlock] = true
			c.prepare(h)
			if h.want(t.Context(), t, c.want, c.problem); strings.Contains(h.calls, "disconnect") {
				t.Errorf("DRBD was disconnected:\n%s", h.calls)
			}
		})
	}
}

func TestDifferencesAreRepaired(t *testing.T) {
	damage, unknown := Record{Result: Repaired, DamagedBytes: blockBytes}, Record{Result: Repaired, UnknownBytes: blockBytes}
	for name, c := range map[string]struct {
		blocks  []int64
		prepare func(*host)
		want    Record
		repairs int
	}{
		"equal copies":       {nil, nil, Record{Result: Clean}, 0},
		"healed mirror":      {nil, func(h *host) { h.scrubs = []string{healingScrub} }, Record{Result: Repaired, ScrubRepaired: true}, 0},
		"unused blocks":      {[]int64{freeBlock, logBlock, labelBlocks}, nil, Record{Result: Clean, UnusedBytes: 3 * blockBytes}, 1},
		"block after a span": {[]int64{logBlock + 1}, nil, Record{Result: Clean}, 1},
		"label":              {[]int64{fakeBlocks - 1}, nil, damage, 1},
		"each span at once":  {[]int64{usedBlock, farBlock}, nil, Record{Result: Repaired, DamagedBytes: 2 * blockBytes}, 2},
		"zdb fails once":     {[]int64{usedBlock}, func(h *host) { h.failOnce("zdb") }, damage, 1},
		"connect fails once": {[]int64{usedBlock}, func(h *host) { h.failOnce("drbdadm connect") }, damage, 1},
		"Pacemaker is busy":  {[]int64{usedBlock}, func(h *host) { h.failOnce("crm_resource") }, damage, 1},
		"no space maps":      {[]int64{farBlock + 9}, func(h *host) { h.maps = "" }, unknown, 1},
		"earlier marks":      {[]int64{freeBlock}, func(h *host) { h.marked[freeBlock] = true }, unknown, 1},
	} {
		onHost(t, name, func(t *testing.T, h *host) {
			for _, block := range c.blocks {
				h.differs[block] = true
			}
			if c.prepare != nil {
				c.prepare(h)
			}
			h.want(t.Context(), t, c.want, "")
			if len(h.differs) > 0 || strings.Count(h.calls, "disconnect") != c.repairs {
				t.Errorf("%v differ after these commands, want %d repairs:\n%s", h.differs, c.repairs, h.calls)
			}
		})
	}
}

func TestManyUnusedBlocksAreCopiedInParts(t *testing.T) {
	defer func(old int64) { maxMarkedBytes = old }(maxMarkedBytes)
	maxMarkedBytes = blockBytes
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.differs[freeBlock], h.differs[fakeBlocks-labelBlocks] = true, true
		h.want(t.Context(), t, Record{Result: Clean, UnusedBytes: 2 * blockBytes}, "")
		if strings.Count(h.calls, "disconnect") != 2 {
			t.Errorf("want two repairs:\n%s", h.calls)
		}
	})
}

func TestInterruptLeavesNoMarksAndAConnection(t *testing.T) {
	for _, command := range []string{"drbdsetup verify", "crm_resource", "drbdadm disconnect", "drbdadm connect"} {
		onHost(t, command, func(t *testing.T, h *host) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			h.differs[usedBlock] = true
			h.on(command, cancel)
			if r, err := h.Verifier.Run(ctx); !errors.Is(err, context.Canceled) || r.Result.IsIntact() || len(h.marked) > 0 || h.connection != connected {
				t.Errorf("got %+v, %v, the state %s and the marks %v", r, err, h.connection, h.marked)
			}
		})
	}
}

func TestFailures(t *testing.T) {
	damaged := Record{Result: StandbyDamaged, DamagedBytes: blockBytes}
	onHost(t, "the disk drops the repair", func(t *testing.T, h *host) {
		h.on("drbdsetup verify", func() { h.differs[usedBlock] = true })
		h.want(t.Context(), t, damaged, "still differs")
	})
	onHost(t, "disconnect fails late", func(t *testing.T, h *host) {
		h.differs[usedBlock] = true
		h.before["drbdadm disconnect"] = func() error { h.connection = standAlone; return errors.New("injected") }
		h.want(t.Context(), t, damaged, "injected")
		must(t, h.checkIdle())
	})
	onHost(t, "the comparison hangs", func(t *testing.T, h *host) {
		h.on("drbdsetup verify", func() { h.connection = verifying })
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		h.want(ctx, t, Record{}, "deadline")
		must(t, h.checkIdle())
	})
	onHost(t, "the handshake fails", func(t *testing.T, h *host) {
		h.differs[usedBlock], h.refuses = true, true
		h.want(t.Context(), t, damaged, "refused the connection")
	})
	onHost(t, "another run", func(t *testing.T, h *host) {
		held, err := lock.TryFile(h.LockFile)
		must(t, err)
		defer held.Close()
		h.want(t.Context(), t, Record{}, "is running")
	})
}

func TestIsDue(t *testing.T) {
	const record = `{"time":"2030-01-01T00:00:00Z","result":"clean","later":1}`
	for _, c := range []struct {
		stored         string
		days           int
		exported, want bool
	}{{"", 0, false, true}, {"", 0, true, false}, {"{}", 0, false, true}, {record, 29, false, false}, {record, 30, false, true}, {record, -400, false, true}} {
		h := newHost(t)
		h.stored, h.exported = c.stored, c.exported
		if got, err := h.IsDue(t.Context(), time.Date(2030, 1, 1+c.days, 0, 0, 0, 0, time.UTC)); err != nil || got != c.want {
			t.Errorf("%+v: got %t, %v", c, got, err)
		}
	}
}

func TestPrintNamesTheNextStep(t *testing.T) {
	for result, want := range map[Result]string{Clean: "is clean", Repaired: "is repaired", ActiveDamaged: `verify" on b`, StandbyDamaged: "Do not move"} {
		var text strings.Builder
		must(t, newHost(t).Print(&text, Record{Result: result}))
		if !strings.Contains(text.String(), want) || strings.Contains(text.String(), "%!") {
			t.Errorf("%q lacks %q", text.String(), want)
		}
	}
}
