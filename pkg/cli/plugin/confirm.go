package plugin

import (
	"context"
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// confirm returns nil if the user has passed --yes or types yes. change is a noun, such as "removal".
func (c *call) confirm(ctx context.Context, question, change string) error {
	switch {
	case c.isOn("yes"):
		return nil
	case c.kube.Terminal == nil:
		return errors.New("nothing changed: stdin is not a terminal: use --yes to skip confirmation")
	}
	c.cmd.PrintErr(question)
	if !input.ReadsYes(ctx, c.kube.Terminal) {
		return fmt.Errorf("nothing changed: the %s was not confirmed", change)
	}
	return nil
}
