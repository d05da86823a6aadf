package plugin

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

// printPassword needs no cluster, because the password must exist before Tarn is installed with backups.
func (c *call) printPassword(context.Context) error {
	_, err := fmt.Fprintln(c.cmd.OutOrStdout(), secrets.NewPassword())
	return err
}
