package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/tarn-csi/tarn/test/lab/vm/internal/link"
)

// bootLimits decide when a boot counts as stuck.
type bootLimits struct {
	first, second time.Duration // the time for the agent to start, in each attempt
	afterStall    time.Duration // the time that the first attempt has left after an RCU stall
}

// A boot takes 15 s, and much longer on a loaded machine. A guest that gets too little CPU time
// reports RCU stalls too, but then continues.
var defaultBootLimits = bootLimits{first: 5 * time.Minute, second: 10 * time.Minute, afterStall: time.Minute}

// consoleInterval is the time between two searches of the console for a stall.
const consoleInterval = 200 * time.Millisecond

// rcuStall matches the reports in Linux's kernel/rcu/tree_stall.h and tree_exp.h.
var rcuStall = regexp.MustCompile(`INFO: rcu_\w+ (self-detected stall|detected (expedited )?stalls)`)

// stuckError reports a guest that runs but whose agent has not started.
type stuckError struct{ error }

func (e stuckError) Unwrap() error { return e.error }

// launch boots a guest and waits for its agent. It replaces a stuck guest once, and passes the
// reason to warn. A wrong verdict costs only time: no command has run yet, the second attempt
// ignores stalls, and --timeout starts again.
func launch(o *options, limits bootLimits, warn func(string)) (*guest, error) {
	g, err := attempt(o, limits.first, limits.afterStall)
	if errors.As(err, &stuckError{}) {
		warn("booting again: " + err.Error())
		return attempt(o, limits.second, limits.second)
	}
	return g, err
}

// attempt boots a guest once. On error, the guest is gone and the message ends with its console.
func attempt(o *options, limit, afterStall time.Duration) (*guest, error) {
	g, err := boot(o)
	if err != nil {
		return nil, err
	}
	g.unwatch = g.watch()
	if err := g.up(limit, afterStall); err != nil {
		defer g.end()
		if errors.As(err, &stuckError{}) {
			return nil, stuckError{g.withConsole(err)}
		}
		return nil, g.withConsole(err)
	}
	return g, nil
}

// up waits for the agent for at most limit, and for at most afterStall after an RCU stall.
func (g *guest) up(limit, afterStall time.Duration) error {
	greeting := make([]byte, len(link.Greeting))
	greeted := make(chan error, 1)
	go func() {
		_, err := io.ReadFull(g.port, greeting)
		greeted <- err
	}()
	timeout, search := time.After(limit), time.Tick(consoleInterval)
	var stalled <-chan time.Time
	for {
		select {
		case err := <-greeted:
			if err != nil {
				return g.death()
			}
			if string(greeting) != link.Greeting {
				return fmt.Errorf("the guest said %q", greeting)
			}
			g.link = link.New(g.port)
			return nil
		case <-search:
			// qemu may not have created the file yet.
			if console, err := os.ReadFile(filepath.Join(g.dir, "console.log")); err == nil && rcuStall.Match(console) {
				search, stalled = nil, time.After(afterStall)
			}
		case <-stalled:
			return stuckError{&failure{exitDied, fmt.Sprintf("the guest was not up %v after an RCU stall", afterStall)}}
		case <-timeout:
			return stuckError{&failure{exitDied, fmt.Sprintf("the guest was not up after %v", limit)}}
		}
	}
}
