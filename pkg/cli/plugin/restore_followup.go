package plugin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/followup"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

// followUp names the selected claims that have no backup, and grows the restored volumes to their claims' sizes.
// It only notes a failure, because the exit status is that of the restore.
func (c *call) followUp(ctx context.Context) {
	makesCopies := c.flag("as") != ""
	if makesCopies && len(c.args) > 0 { // Tarn itself names a single claim without a backup
		return
	}
	claims, backups, err := c.readSelectedClaims(ctx)
	if err != nil {
		c.note("cannot check that each claim has a backup and its full size: " + err.Error())
		return
	}
	var sizes []string
	for _, claim := range claims {
		if lack := claim.Lack(backups); lack != "" {
			c.note(lack)
		}
		if claim.HasGrown(backups) {
			sizes = append(sizes, fmt.Sprint(claim.ID, "=", claim.SizeBytes))
		}
	}
	if len(sizes) == 0 || makesCopies || c.isOn("dry-run") {
		return
	}
	if err := c.growVolumes(ctx, sizes); err != nil {
		c.note("volumes may be smaller than their claims, so repeat the command before you start the workloads: " + err.Error())
	}
}

func (c *call) readSelectedClaims(ctx context.Context) ([]followup.Claim, []followup.Backup, error) {
	claims, err := followup.ListClaims(ctx, c.kube, c.installation.Driver, c.flag("namespace"))
	if err != nil || len(claims) == 0 {
		return nil, nil, err
	}
	backups, err := c.listBackups(ctx)
	return slices.DeleteFunc(claims, func(claim followup.Claim) bool {
		return len(c.args) > 0 && !slices.ContainsFunc(c.args, func(arg string) bool { return claim.IsNamed(arg, backups) })
	}), backups, err
}

// listBackups accepts an incomplete list, because a lost host is the usual reason for a restore.
func (c *call) listBackups(ctx context.Context) ([]followup.Backup, error) {
	var out, messages bytes.Buffer
	var list struct {
		Backups  []followup.Backup
		Failures []string
	}
	args := append([]string{"backup", "list", "--json"}, formatFlags(c.cmd.Flags(), "namespace"+repository)...)
	if _, err := c.target.Run(ctx, args, podexec.Streams{Out: &out, Err: &messages}); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(out.Bytes(), &list); err != nil {
		return nil, fmt.Errorf("cannot list the backups: %s", cmp.Or(strings.TrimSpace(messages.String()), err.Error()))
	}
	if len(list.Failures) > 0 && len(list.Backups) == 0 {
		return nil, fmt.Errorf("cannot list the backups: %s", strings.Join(list.Failures, "; "))
	}
	if len(list.Failures) > 0 {
		c.note("the list of backups may be incomplete: " + strings.Join(list.Failures, "; "))
	}
	return list.Backups, nil
}

// growVolumes writes only to stderr, because stdout has the manifests.
func (c *call) growVolumes(ctx context.Context, sizes []string) error {
	var messages bytes.Buffer
	status, err := c.target.Run(ctx, append([]string{"backup", "grow"}, sizes...), podexec.Streams{Out: &messages, Err: &messages})
	_, printErr := os.Stderr.Write(messages.Bytes())
	if err == nil && status != 0 {
		err = errors.New("see the errors above")
	}
	return errors.Join(err, printErr)
}
