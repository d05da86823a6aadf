package main

import (
	"context"
	"fmt"
)

const memory = "memory"

var memoryRows = []string{"publish", "stage"}

// measureMemory records how much memory each call adds for one raw block volume. The volumes stay staged, so it must run last.
func (b *bench) measureMemory(ctx context.Context, protocol string) error {
	if !b.needs(protocol, memory, memoryRows...) {
		return nil
	}
	var claims []*claim
	for i := range b.volumes {
		claims = append(claims, b.driver.rawBlock(protocol, fmt.Sprint(memory, i)))
	}
	var usedKiB [3]int64
	for i, call := range []func(*claim, context.Context) error{(*claim).create, (*claim).publish, (*claim).stage} {
		for _, c := range claims {
			if err := call(c, ctx); err != nil {
				return err
			}
		}
		out, err := step("used_memory")
		if err != nil {
			return err
		}
		if _, err := fmt.Sscan(out, &usedKiB[i]); err != nil {
			return err
		}
	}
	for i, row := range memoryRows {
		if err := b.record(figureName(protocol, memory, row), figure{Bytes: (usedKiB[i+1] - usedKiB[i]) << 10 / int64(b.volumes)}); err != nil {
			return err
		}
	}
	return nil
}
