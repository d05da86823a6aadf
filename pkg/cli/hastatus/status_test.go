package hastatus

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
	"github.com/tarn-csi/tarn/pkg/protect/ha/blockers"
	"github.com/tarn-csi/tarn/pkg/protect/ha/pacemaker"
	"github.com/tarn-csi/tarn/test/fake/fakeha"
)

type cluster struct {
	fakeha.Pacemaker
	err                error
	isStuck, noWitness bool
	bans               int
	withoutWitness     []string
	// a and b are the answers of the daemons. The zero value is that of an older version.
	a, b       directory.Answer
	blockers   []blockers.Blocker
	diesInMove bool
}

func (c *cluster) Status(context.Context) (pacemaker.Status, error) {
	if c.err != nil {
		return pacemaker.Status{}, c.err
	}
	return pacemaker.ParseStatus(c.XML())
}

func (c *cluster) Votes(context.Context) (pacemaker.Votes, error) {
	if c.noWitness {
		return pacemaker.Votes{Expected: 3}, nil
	}
	return pacemaker.Votes{Expected: 3, Witness: 1, WithoutWitness: c.withoutWitness}, nil
}

func (c *cluster) Ban(_ context.Context, host string, _ time.Duration) error {
	if c.Banned, c.bans = host, c.bans+1; c.diesInMove {
		c.Active, c.Lost = "", "b"
	} else if !c.isStuck {
		c.Active = "b"
	}
	return nil
}

func (c *cluster) Clear(ctx context.Context, _ string) error {
	if ctx.Err() == nil {
		c.Banned = ""
	}
	return ctx.Err()
}

func (c *cluster) view(t *testing.T, drbd string) View {
	t.Helper()
	description, err := ha.Parse(fakeha.Description)
	if err != nil {
		t.Fatal(err)
	}
	return View{
		description, "a", fstest.MapFS{"proc/drbd": {Data: []byte(fakeha.Proc(drbd))}}, c,
		func(context.Context, *ha.Cluster) ([]directory.Answer, error) {
			return []directory.Answer{c.a, c.b}, nil
		},
		func(string) ([]blockers.Blocker, error) { return c.blockers, nil },
	}
}

func TestEveryProblemIsShownAndPreventsAMove(t *testing.T) {
	type state = fakeha.Pacemaker
	for _, c := range []struct {
		cluster
		drbd, want string
	}{
		{cluster{Pacemaker: state{Active: "a"}}, fakeha.SyncSource, "cannot fail over: the copy on b is not known to be current"},
		{cluster{Pacemaker: state{Active: "a", Stale: "b"}}, fakeha.Active, "cannot fail over: the copy on b has missed writes"},
		{cluster{Pacemaker: state{Active: "a", Banned: "b"}}, fakeha.Active, "cli-ban-tarn-pool-on-b keeps the pool away"},
		{cluster{Pacemaker: state{Active: "a", Off: "b"}}, fakeha.Alone, "b is offline"},
		{cluster{Pacemaker: state{Active: "a", Lost: "b"}}, fakeha.Suspended, "I/O waits until"},
		{cluster{Pacemaker: state{Active: "b", Lost: "b"}}, fakeha.CutOff, "no host serves the pool"},
		{cluster{Pacemaker: state{Off: "b"}}, fakeha.BootedAlone, "no host serves the pool: the copy on a may lack writes"},
		{cluster{Pacemaker: state{Active: "a"}, noWitness: true}, fakeha.Active, "the witness 192.0.2.12 gives no vote"},
		{cluster{Pacemaker: state{NoQuorum: true}}, fakeha.Active, "no quorum"},
		{cluster{Pacemaker: state{NoPool: true}}, fakeha.New, "setup is not finished"},
		{cluster{Pacemaker: state{Active: "a"}, withoutWitness: []string{"b"}}, fakeha.Active, "b lacks the vote"},
		{cluster{Pacemaker: state{Active: "a", BrokenFenceDevice: true}}, fakeha.Active, "fence device pdu"},
		{cluster{Pacemaker: state{Active: "a"}, b: directory.Answer{Err: errors.New("refused")}}, fakeha.Active, "Tarn does not answer on b"},
		{cluster{Pacemaker: state{Active: "a"}, b: directory.Answer{Fitness: &directory.Fitness{Obstacle: "no ZFS"}}}, fakeha.Active, "no ZFS"},
		{cluster{Pacemaker: state{Active: "a"}, blockers: make([]blockers.Blocker, 1)}, fakeha.Active, "in use on this host"},
		{cluster{err: errors.New("connection refused")}, fakeha.Active, "connection refused"},
	} {
		if _, err := c.view(t, c.drbd).Move(t.Context(), time.Minute, func([]string) {}); err == nil || !strings.Contains(err.Error(), c.want) || c.bans > 0 {
			t.Errorf("got %v after %d bans, want %q", err, c.bans, c.want)
		}
		if err := c.view(t, c.drbd).CheckStandby(t.Context()); err == nil && c.blockers == nil {
			t.Errorf("a fault would move the pool, although %s", c.want)
		}
	}
}

func TestAMoveAlwaysClearsItsBan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, isStuck := range []bool{false, true} {
			c := &cluster{Pacemaker: fakeha.Pacemaker{Active: "a"}, isStuck: isStuck}
			interrupted, cancel := context.WithTimeout(t.Context(), time.Minute)
			to, err := c.view(t, fakeha.Active).Move(interrupted, time.Hour, func([]string) {})
			if cancel(); (err != nil) != isStuck || !isStuck && to != "b" || c.bans != 1 || c.Banned != "" {
				t.Errorf("got %q, %v and the state %+v", to, err, c)
			}
		}
	})
}

func TestAwaitEndsWithTheLastProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := &cluster{Pacemaker: fakeha.Pacemaker{Active: "a", Off: "b"}}
		if s, err := c.view(t, fakeha.Alone).Await(ctx); err != nil || ctx.Err() == nil || !strings.Contains(s.Problem, "offline") {
			t.Errorf("got %+v, %v", s, err)
		}
	})
}

func TestPrint(t *testing.T) {
	c := &cluster{Pacemaker: fakeha.Pacemaker{Active: "b"}}
	s, err := c.view(t, fakeha.Standby).Await(t.Context())
	var out strings.Builder
	const want = `HOST  ROLE     COPY     OBSTACLE
a     standby  current  -
b     active   current  -

Pool tank: served, and the other host can take over
`
	if err = errors.Join(err, Print(&out, s)); err != nil || out.String() != want {
		t.Errorf("%v:\n%s", err, &out)
	}
}

func TestNeitherAWarningNorAWeakActiveHostPreventsAMove(t *testing.T) {
	unserved := []directory.Report{{Key: directory.Key{Pool: "tank", Protocol: "nfs"}, State: directory.Restoring}}
	for problem, active := range map[string]directory.Answer{"": {}, "tank.nfs is not served": {Reports: unserved}, "not answer on a": {Err: errors.New("refused")}} {
		c := &cluster{Pacemaker: fakeha.Pacemaker{Active: "a"}, a: active, b: directory.Answer{Fitness: &directory.Fitness{Warnings: []string{"cache"}}}}
		v := c.view(t, fakeha.Active)
		s, err := v.Status(t.Context())
		if err = errors.Join(err, v.CheckStandby(t.Context())); err != nil || (s.Problem == "") != (problem == "") || !strings.Contains(s.Problem, problem) {
			t.Errorf("got %q, %v, want %q", s.Problem, err, problem)
		}
		var warnings []string
		if _, err := v.Move(t.Context(), time.Minute, func(list []string) { warnings = list }); err != nil || !slices.Contains(warnings, "cache") {
			t.Errorf("got %v and the warnings %q", err, warnings)
		}
	}
}

func TestAMoveEndsWhenItsTargetIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, began := &cluster{Pacemaker: fakeha.Pacemaker{Active: "a"}, diesInMove: true}, time.Now()
		v := c.view(t, fakeha.Active)
		if _, err := v.Move(t.Context(), time.Hour, func([]string) {}); err == nil || c.Banned != "" || time.Since(began) > time.Minute || v.CheckStandby(t.Context()) == nil {
			t.Errorf("got %v after %s", err, time.Since(began))
		}
	})
}
