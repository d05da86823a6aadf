//go:build restic

package restic

import (
	"context"
	"errors"
	"net/http"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// before runs a call before the server answers the first request that matches "METHOD PATH".
func (s *server) before(pattern string, call func()) (hasRun *atomic.Bool) {
	requests, hasRun := regexp.MustCompile(pattern), &atomic.Bool{}
	s.fault.Store(new(func(r *http.Request) (int, bool) {
		if requests.MatchString(r.Method+" "+r.URL.Path) && !hasRun.Swap(true) {
			call()
		}
		return 0, false
	}))
	return hasRun
}

func (f *fixture) count(verb string) (n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, v := range f.verbs {
		if v == verb {
			n++
		}
	}
	return n
}

func TestChangesDuringACheckAreNotDamage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		request        string
		forgets, frees bool
		checks         int
	}{
		"save before the index":     {"GET .*/index/.", false, false, 1},
		"save before the packs":     {"GET .*/data/$", false, false, 1},
		"forget":                    {"GET .*/data/$", true, false, 2},
		"prune before the index":    {"GET .*/index/.", true, true, 2},
		"prune before the packs":    {"GET .*/data/$", false, true, 2},
		"prune during the download": {"GET .*/data/.", false, true, 2},
	} {
		t.Run(name, func(t *testing.T) {
			f, ctx := newFixture(t), t.Context()
			s := f.serve("restic", "--cache-objects=false")
			ok(t, f.Forget(ctx, []string{f.put(random(1000))}))
			old := f.put(random(1000))
			hasRun := s.before(c.request, func() {
				err := f.putNew(ctx)
				if c.forgets {
					err = errors.Join(err, f.Forget(ctx, []string{old}))
				}
				if c.frees {
					err = errors.Join(err, f.Prune(ctx))
				}
				if err != nil {
					t.Error(err)
				}
			})
			equal(t, must(f.Check(ctx, "")), Damage{})
			equal(t, hasRun.Load(), true)
			equal(t, f.count("check"), c.checks)
		})
	}
}

func TestPruneHidesNoDamage(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	s := f.serve("restic", "--cache-objects=false")
	f.put(random(1 << 20))
	for _, pack := range f.files("data/*/*") {
		if content := must(os.ReadFile(pack)); len(content) > 1<<20 {
			content[1000] ^= 1
			ok(t, errors.Join(os.Remove(pack), os.WriteFile(pack, content, 0o600)))
		}
	}
	ok(t, f.Forget(ctx, []string{f.put(random(1000))}))
	s.before("GET .*/data/$", func() {
		if err := f.Prune(ctx); err != nil {
			t.Error(err)
		}
	})
	equal(t, len(must(f.Check(ctx, "")).Packs), 1)
}

func TestSaveWaitsForALock(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	ok(t, f.Forget(ctx, []string{f.put(random(1000))}))
	kill := f.serve("restic").stuck(t, "DELETE .*/data/", f.Prune)
	impatient := New(f.config)
	impatient.config.LockWait = time.Second
	is(t, errOf(impatient.SaveBytes(ctx, ImageName, random(1), nil)), ErrLocked)

	waiting, cancel := context.WithCancel(ctx)
	cancelled, done, unlocks := make(chan error, 1), make(chan error, 1), f.count("unlock")
	go func() { cancelled <- f.putNew(waiting) }()
	go func() { done <- f.putNew(ctx) }()
	poll.Until(t, "the saves retry", func() bool { return f.count("unlock") >= unlocks+4 })
	cancel()
	is(t, <-cancelled, context.Canceled)
	kill()
	ok(t, <-done)
}

func TestUploadsShareTheBandwidth(t *testing.T) {
	const limit, seconds = 128 << 10, 9
	f, start := newFixture(t), time.Now()
	f.serve("restic")
	f.config.Timeout, f.config.BytesPerSecond = shortTimeout, limit
	var uploads sync.WaitGroup
	var errs [2]error
	for i := range errs {
		source := t.TempDir()
		ok(t, os.WriteFile(source+"/a", random(seconds*limit), 0o600))
		uploads.Go(func() { errs[i] = errOf(f.SaveFiles(t.Context(), bind(source), Parent{}, nil, nil)) })
	}
	uploads.Wait()
	ok(t, errors.Join(errs[:]...))
	if took := time.Since(start); took < (2*seconds-2)*time.Second {
		t.Fatalf("both uploads took only %v", took)
	}
}
