package plugin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/base/yamlout"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/describe"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

// description lacks the Kubernetes part if there is no claim, and the storage part if there is no volume.
type description struct {
	Kubernetes *describe.Report `json:"kubernetes,omitempty"`
	Storage    json.RawMessage  `json:"storage,omitempty"`
}

// describe prints the Kubernetes part even if Tarn's pods are unreachable, because that may be the problem.
func (c *call) describe(ctx context.Context) error {
	format := c.flag("output")
	if c.isOn("json") {
		format = "json"
	}
	if format != "" && format != "json" && format != "yaml" {
		return fmt.Errorf("--output is %q; it must be one of json, yaml", format)
	}
	var d description
	r, result := c.volumes[0], c.findInstallations(ctx)
	if r.claim != nil {
		if d.Kubernetes = describe.Gather(ctx, c.kube, *r.claim, r.pv, c.installations); result == nil && d.Kubernetes.Driver != "" {
			_, result = install.Choose(c.installations, d.Kubernetes.Driver)
		}
		if format == "" {
			if _, err := fmt.Fprintln(os.Stdout, d.Kubernetes); err != nil {
				return err
			}
		}
	} else if r.name.Claim != "" {
		c.note("cannot find claim " + r.text + " in Kubernetes")
	}
	var storage bytes.Buffer
	s := podexec.Streams{Out: os.Stdout}
	if format != "" {
		s.Out, c.passed, c.added = &storage, "", []string{"--json"}
	}
	if result == nil && r.claim != nil && r.claim.Status.Phase != "Bound" {
		c.describeEarlierData(ctx, s)
	} else if result == nil {
		if result = c.connect(ctx); result == nil {
			result = c.runTarn(ctx, s)
		}
	}
	if format == "" {
		return result
	}
	d.Storage = storage.Bytes()
	return cmp.Or(result, d.print(format))
}

// describeEarlierData prints the history of an unbound claim. Tarn exits with 1 for a claim without a volume, so its
// messages are shown, but its exit status is ignored.
func (c *call) describeEarlierData(ctx context.Context, s podexec.Streams) {
	err := c.connect(ctx)
	if err == nil {
		err = c.runTarn(ctx, s)
	}
	if !hasFinished(err) {
		c.note("cannot read the claim's history: " + err.Error())
	}
}

func (d description) print(format string) error {
	text, err := d.marshal(format)
	if err != nil {
		return err
	}
	_, err = io.WriteString(os.Stdout, terminal.Escape(string(text)))
	return err
}

func (d description) marshal(format string) ([]byte, error) {
	if format == "yaml" {
		return yamlout.LikeJSON(d)
	}
	text, err := json.MarshalIndent(d, "", "  ")
	return append(text, '\n'), err
}
