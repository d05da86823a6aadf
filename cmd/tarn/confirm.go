package main

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// confirmChange fails unless the user types yes. change is a noun, such as "removal".
func confirmChange(ctx context.Context, question, change string) error {
	if !isTerminal(os.Stdin) {
		return errors.New("nothing changed: stdin is not a terminal: use --yes to skip confirmation, or `kubectl exec -it`")
	}
	fmt.Fprint(os.Stderr, question)
	if !input.ReadsYes(ctx, os.Stdin) {
		return fmt.Errorf("nothing changed: the %s was not confirmed", change)
	}
	return nil
}
