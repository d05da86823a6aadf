package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// stepTimeout limits one step. On an idle machine, a step takes a few minutes at most.
const stepTimeout = 20 * time.Minute

// An act is one step and its title.
type act struct {
	title string
	do    func(context.Context) (string, error)
}

// acts runs steps in order and stops at the first failure.
func (c *cluster) acts(ctx context.Context, list ...act) error {
	for _, a := range list {
		err := c.step(ctx, a.title, a.do)
		for err != nil && c.pause && ctx.Err() == nil && asksToRepeat(ctx, err) {
			err = c.step(ctx, a.title, a.do)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// asksToRepeat prints a failure, and reports whether the user has pressed Enter.
func asksToRepeat(ctx context.Context, failure error) bool {
	fmt.Printf("%v\nk8s: paused: press Enter to repeat the step, or Ctrl-C to stop\n", failure)
	repeat := make(chan bool, 1)
	go func() {
		_, err := bufio.NewReader(os.Stdin).ReadString('\n')
		repeat <- err == nil
	}()
	select {
	case answer := <-repeat:
		return answer
	case <-ctx.Done():
		return false
	}
}

// step runs one step and prints its end time, duration and result. If a daemon's exit caused
// a failure, the error names it.
func (c *cluster) step(ctx context.Context, title string, f func(context.Context) (string, error)) error {
	begin := time.Now()
	within, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	found, err := f(within)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = fmt.Errorf("%w (%w)", cause, err)
		}
		return fmt.Errorf("%s: %w", title, err)
	}
	c.report(begin, title, found)
	return nil
}

// report prints the line of a step that has just ended.
func (c *cluster) report(begin time.Time, title, found string) {
	now := time.Now()
	fmt.Printf("%6.1fs %6.1fs  %-46s %s\n", now.Sub(c.start).Seconds(), now.Sub(begin).Seconds(), title, found)
}

// until retries until try succeeds. If ctx is done first, it returns the last error.
func until(ctx context.Context, try func(context.Context) error) error {
	return poll.Poller{}.Every(2*time.Second).Wait(ctx, "the cluster", func() error { return try(ctx) })
}
