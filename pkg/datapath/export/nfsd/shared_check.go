package nfsd

import "sync/atomic"

// sharedCheck lets concurrent callers share one run of a check. A caller never gets the result of
// a run that began before its call, because that result could be outdated.
type sharedCheck struct {
	check func() error
	// begun counts the runs.
	begun atomic.Uint64
	// last holds the result of the last run. It is empty during a run.
	last chan error
}

func newSharedCheck(check func() error) *sharedCheck {
	s := &sharedCheck{check: check, last: make(chan error, 1)}
	s.last <- nil
	return s
}

// run returns the result of the next run of the check.
func (s *sharedCheck) run() error {
	before := s.begun.Load()
	err := <-s.last
	defer func() { s.last <- err }()
	if s.begun.CompareAndSwap(before, before+1) {
		err = s.check()
	}
	return err
}
