package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

const staging = "staging"

// These rows are the first and the second staging of a volume. A dataset is never blank.
const (
	stageBlank     = "stage-blank"
	stageFormatted = "stage-formatted"
)

var stagingRows = []string{"publish", stageBlank, "unstage", stageFormatted}

// measureStaging discards its first volume, which loads programs and modules.
func (b *bench) measureStaging(ctx context.Context, protocol string) error {
	if !b.needs(protocol, staging, stagingRows...) {
		return nil
	}
	figures := make([]figure, len(stagingRows))
	for round := range b.rounds + 1 {
		v := b.driver.filesystem(protocol, fmt.Sprint(staging, round))
		if err := v.create(ctx); err != nil {
			return err
		}
		for i, call := range []func(context.Context) error{v.publish, v.stage, v.unstage, v.stage} {
			if err := figures[i].addCall(ctx, call); err != nil {
				return err
			}
		}
		if err := inOrder(ctx, v.unstage, v.unpublish, v.destroy); err != nil {
			return err
		}
		if round == 0 {
			clear(figures)
		}
	}
	for i, row := range stagingRows {
		if err := b.record(figureName(protocol, staging, row), figures[i]); err != nil {
			return err
		}
	}
	return nil
}

// addCall counts the instructions until udev has finished, and the time until the call returns.
func (f *figure) addCall(ctx context.Context, call func(context.Context) error) error {
	if err := realhost.Run("udevadm", "settle"); err != nil {
		return err
	}
	return f.addRound(func() error {
		start := time.Now()
		err := call(ctx)
		f.Milliseconds = append(f.Milliseconds, time.Since(start).Milliseconds())
		return errors.Join(err, realhost.Run("udevadm", "settle"))
	})
}
