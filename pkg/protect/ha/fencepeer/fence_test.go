package fencepeer

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/protect/ha/drbd"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

// cluster is the Pacemaker of host a.
type cluster struct {
	fakeha.Pacemaker
	// isCutOff makes the other host unreachable, although the status still lists it.
	isCutOff, isCutOffByMark bool
	// fencedAt is when a lost host becomes fenced.
	fencedAt time.Time
	// hasTakenOver is true if only the other host has the mark for this one. isBusy keeps Pacemaker from fencing by itself.
	hasTakenOver, isBusy, isSlow bool
}

func (c *cluster) Status(context.Context) (pacemaker.Status, error) {
	if !c.fencedAt.IsZero() && time.Now().After(c.fencedAt) {
		c.Lost, c.Off = "", "b"
	}
	return pacemaker.ParseStatus(c.XML())
}

func (c *cluster) MarkStale(_ context.Context, host string) error {
	c.Stale, c.isCutOff = host, c.isCutOff || c.isCutOffByMark
	return nil
}

func (c *cluster) ClearStale(context.Context, string) error {
	c.Stale = ""
	return nil
}

func (c *cluster) Ping(context.Context, string) error {
	if c.isCutOff {
		return errors.New("no answer")
	}
	return nil
}

func (c *cluster) IsStaleAt(ctx context.Context, other, _ string) (bool, error) {
	if c.isSlow {
		return false, errors.New("timeout")
	}
	return c.hasTakenOver, c.Ping(ctx, other)
}

func (c *cluster) IsFencing(context.Context, string) (bool, error) { return !c.isBusy, nil }

func (c *cluster) Fence(_ context.Context, host string) error {
	c.Lost, c.Off = "", host
	return nil
}

func (c *cluster) handler(disks ...string) Handler {
	return Handler{Self: "a", Peer: "b", Pacemaker: c, Waiting: func(error) {}, Disks: func() (drbd.Resource, error) { return drbd.Parse(fakeha.Proc(disks...), 2) }}
}

func TestAHostContinuesAloneOnlyIfTheOtherCannotTakeOver(t *testing.T) {
	type state = fakeha.Pacemaker
	suspended := []string{fakeha.Suspended}
	failedDisk := func(state string) string { return strings.Replace(state, "ds:UpToDate", "ds:Diskless", 1) }
	for name, c := range map[string]struct {
		cluster
		disks []string
		// problem is part of the error, and stale is the marked host afterwards.
		problem, stale string
		waits          bool
	}{
		"only the link is cut":              {cluster{}, suspended, "", "b", false},
		"the other host is fenced":          {cluster{Pacemaker: state{Off: "b"}}, suspended, "", "b", false},
		"a takeover":                        {cluster{Pacemaker: state{Off: "b"}}, []string{fakeha.CutOff}, "", "b", false},
		"half of a mirror has failed":       {cluster{}, []string{fakeha.Suspended, failedDisk(fakeha.Suspended)}, "", "b", false},
		"the fencing fails":                 {cluster{Pacemaker: state{Lost: "b"}}, suspended, "not fenced yet", "", true},
		"fencing is disabled":               {cluster{Pacemaker: state{Off: "b", NoFencing: true}}, suspended, "fencing is disabled", "", true},
		"no quorum":                         {cluster{Pacemaker: state{Off: "b", NoQuorum: true}}, suspended, "no quorum", "", true},
		"the status is outdated":            {cluster{isCutOff: true}, suspended, "no answer", "", true},
		"the network fails during the mark": {cluster{isCutOffByMark: true}, suspended, "no answer", "b", true},
		"this host is marked":               {cluster{Pacemaker: state{Off: "b", Stale: "a"}}, []string{fakeha.CutOff}, "missed writes", "a", false},
		"this host has booted alone":        {cluster{Pacemaker: state{Off: "b"}}, []string{fakeha.BootedAlone}, "newer data", "", false},
		"a standby host lacks a disk":       {cluster{Pacemaker: state{Off: "b"}}, []string{fakeha.CutOff, failedDisk(fakeha.CutOff)}, "newer data", "", false},
		"one of two links is cut":           {cluster{}, []string{fakeha.Active, fakeha.Suspended}, "", "b", false},
		"one promoted disk proves nothing":  {cluster{Pacemaker: state{Off: "b"}}, []string{fakeha.Alone, fakeha.BootedAlone}, "newer data", "", false},
		"Pacemaker has stopped there":       {cluster{Pacemaker: state{Left: "b"}, isCutOff: true}, []string{fakeha.CutOff}, "", "b", false},
		"the other host is rejoining":       {cluster{Pacemaker: state{Joining: "b"}}, suspended, "not fenced yet", "", true},
		"Pacemaker waits for this handler":  {cluster{Pacemaker: state{Lost: "b"}, isCutOff: true, isBusy: true}, suspended, "", "b", false},
		"a fencing is not repeated":         {cluster{Pacemaker: state{Lost: "b"}, isCutOff: true}, suspended, "not fenced yet", "", true},
		"a host that answers is not fenced": {cluster{Pacemaker: state{Lost: "b"}, isBusy: true}, suspended, "not fenced yet", "", true},
		"this host resumes":                 {cluster{hasTakenOver: true}, suspended, ErrReplaced.Error(), "", false},
		"it resumes and misses the other":   {cluster{Pacemaker: state{Lost: "b"}, hasTakenOver: true}, suspended, ErrReplaced.Error(), "", false},
		"it resumes and cannot ask":         {cluster{hasTakenOver: true, isSlow: true}, suspended, "timeout", "", true},
		"the link has returned":             {cluster{}, []string{fakeha.Active}, "connected again", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				err := c.handler(c.disks...).Fence(ctx)
				if (err == nil) != (c.problem == "") || err != nil && !strings.Contains(err.Error(), c.problem) || c.Stale != c.stale || (ctx.Err() != nil) != c.waits {
					t.Errorf("got %v, the mark %q and the timeout %v", err, c.Stale, ctx.Err())
				}
			})
		})
	}
}

func TestFenceWaitsForPacemakerAndLogsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{Pacemaker: fakeha.Pacemaker{Lost: "b"}, fencedAt: time.Now().Add(time.Minute)}
		h, logged := c.handler(fakeha.Suspended), 0
		h.Waiting = func(error) { logged++ }
		if err := h.Fence(t.Context()); err != nil || time.Now().Before(c.fencedAt) || logged != 1 {
			t.Errorf("got %v at %s, with %d log entries", err, time.Now(), logged)
		}
	})
}

func TestTheMarkStaysUntilAllDisksAreCurrent(t *testing.T) {
	for state, want := range map[string]string{fakeha.Active: "", strings.Replace(fakeha.Active, "ds:UpToDate", "ds:Diskless", 1): "", fakeha.SyncSource: "b", fakeha.Suspended: "b"} {
		c := &cluster{Pacemaker: fakeha.Pacemaker{Stale: "b"}}
		if err := c.handler(fakeha.Active, state).Unfence(t.Context()); err != nil || c.Stale != want {
			t.Errorf("%s: got %v and the mark %q", state, err, c.Stale)
		}
	}
}
