package main

import (
	"bufio"
	"context"
	"io"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// readsYes reports whether the next line is "yes". It returns false when ctx ends.
func readsYes(ctx context.Context, r io.Reader) bool {
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(r).ReadString('\n') // treat EOF without an answer as "no"
		answer <- input.Word(line)
	}()
	select {
	case line := <-answer:
		return line == "yes"
	case <-ctx.Done():
		return false
	}
}
