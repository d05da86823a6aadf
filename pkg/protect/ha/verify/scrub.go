package verify

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// scrubEnd polls, because a waiting zpool command holds a reference to the pool.
var scrubEnd = wait{"the scrub", 5 * time.Second, Interval}

// scan is the part of `zpool status` that describes the last scrub or resilver.
type scan struct {
	running, paused bool
	// finished is true if a scrub has read the whole pool. Only then are repaired and failed valid.
	finished, repaired, failed bool
	// healthy is true if all devices are online, and the pool lists no damaged file.
	healthy bool
}

var (
	runningLine  = regexp.MustCompile(`(?m)^ *scan: (scrub|resilver).* in progress`)
	finishedLine = regexp.MustCompile(`(?m)^ *scan: scrub repaired (\S+) in .* with (\d+) errors`)
)

func parseScan(text string) scan {
	s := scan{
		running: runningLine.MatchString(text),
		paused:  strings.Contains(text, " scan: scrub paused"),
		healthy: strings.Contains(text, " state: ONLINE\n") && strings.Contains(text, "\nerrors: No known data errors"),
	}
	if m := finishedLine.FindStringSubmatch(text); m != nil {
		s.finished, s.repaired, s.failed = true, strings.TrimSuffix(m[1], "B") != "0", m[2] != "0"
	}
	return s
}

// scrub sets the result to ActiveDamaged unless a whole scrub on this host finds nothing.
func (v Verifier) scrub(ctx context.Context, r *Record) error {
	v.logf("Scrubbing the copy on %s. `zpool status %s` shows the progress.", v.Self, v.Pool)
	// An earlier scrub proves nothing, because it may have begun on the other host.
	s, err := v.awaitScan(ctx)
	if err == nil && s.paused {
		_, err = v.scrubOnce(ctx)
	}
	if err != nil {
		return err
	}
	if s, err = v.scrubOnce(ctx); err == nil && !s.failed && (s.repaired || !s.healthy) {
		v.logf("Scrubbing again, to confirm that earlier errors are gone.")
		r.ScrubRepaired = s.repaired
		s, err = v.scrubOnce(ctx)
	}
	if err == nil && (s.failed || s.repaired || !s.healthy) {
		r.Result = ActiveDamaged
	}
	return err
}

// scrubOnce starts or resumes a scrub, and waits for its end.
func (v Verifier) scrubOnce(ctx context.Context) (scan, error) {
	if err := v.do(ctx, "zpool", "scrub", v.Pool); err != nil {
		return scan{}, err
	}
	s, err := v.awaitScan(ctx)
	if err == nil && !s.finished {
		err = fmt.Errorf("the scrub was paused or canceled: see `zpool status %s`, and retry", v.Pool)
	}
	return s, err
}

func (v Verifier) awaitScan(ctx context.Context) (s scan, err error) {
	err = scrubEnd.until(ctx, func() (bool, error) {
		if _, err := v.active(); err != nil {
			return false, err
		}
		text, err := output(ctx, v.Runner, "zpool", "status", v.Pool)
		s = parseScan(text)
		return !s.running, err
	})
	return s, err
}
