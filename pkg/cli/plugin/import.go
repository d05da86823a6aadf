package plugin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/importer"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
)

// checkImportFlags refuses a command line whose flags contradict each other.
func (c *call) checkImportFlags() error {
	switch {
	case c.isOn("undo") && c.isOn("finish"):
		return errors.New("cannot combine --undo with --finish: pass only one of them")
	case (c.isOn("undo") || c.isOn("finish")) && c.flag("storage-class") != "":
		return errors.New("--storage-class does not select claims: omit it, or name their old class with --from-class")
	case len(givenValues(c.cmd.Flags(), "storage-class")) > 1 || len(givenValues(c.cmd.Flags(), "from-class")) > 1:
		return errors.New("a command takes one class: run one for each class")
	}
	return nil
}

func (c *call) importClaims(ctx context.Context) error {
	selection := importer.Selection{Namespace: c.flag("namespace"), OldClass: c.flag("from-class")}
	for _, r := range c.volumes {
		if r.name.Claim == "" {
			return fmt.Errorf("%s is not a claim: write NAMESPACE/CLAIM", r.text)
		}
		selection.Claims = append(selection.Claims, r.name)
	}
	c.volumes = nil // the old driver has them, so they are no hint for the installation
	if err := c.checkImportFlags(); err != nil {
		return err
	}
	if err := c.connect(ctx); errors.Is(err, install.ErrNoPod) {
		return errors.New("an import needs a router or a controller in the cluster: list the storage host under `hosts` in the chart's values")
	} else if err != nil {
		return err
	}
	im := importer.Importer{
		Kube: c.kube, Host: c.takeOver, Driver: c.installation.Driver, Out: os.Stdout,
		Action: importer.Import, Class: c.flag("storage-class"), IsDryRun: c.isOn("dry-run"), LeavesSnapshots: c.isOn("leave-snapshots"),
	}
	if c.isOn("undo") {
		im.Action = importer.Undo
	} else if c.isOn("finish") {
		im.Action = importer.Finish
	}
	return im.Run(ctx, selection)
}

// takeOver runs one step on the storage host.
func (c *call) takeOver(ctx context.Context, r importing.Request) (answer importing.Answer, _ error) {
	r.IsHostChosen = c.flag("host") != "" && len(c.args) == 1 // a host can have the live data of one claim, and a copy of the next
	if len(c.installation.Routers) == 0 {
		r.HostNode = c.target.Pod.Spec.NodeName
	}
	request, err := json.Marshal(r)
	if err != nil {
		return answer, err
	}
	var out, messages bytes.Buffer
	status, err := c.target.Run(ctx, append([]string{"takeover", string(request)}, formatFlags(c.cmd.Flags(), c.passed)...), podexec.Streams{Out: &out, Err: &messages})
	if err != nil || status != 0 {
		return answer, cmp.Or(err, errors.New(cmp.Or(strings.TrimPrefix(strings.TrimSpace(messages.String()), "tarn: "), exitStatus(status).Error())))
	}
	err = json.Unmarshal(out.Bytes(), &answer)
	return answer, err
}
