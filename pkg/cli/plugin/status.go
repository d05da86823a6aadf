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
	"time"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/dispatch/overview"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/survey"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
)

// overviewTimeout exceeds the time after which `tarn status` omits a hung pool. Tests shorten it.
var overviewTimeout = 4 * time.Minute

// status prints the problems of the nodes and the pods even if no pod answers, because they are the likely cause.
func (c *call) status(ctx context.Context) error {
	format, err := c.statusFormat()
	if err != nil {
		return err
	}
	if c.installations, err = install.FindWithWorkloads(ctx, c.kube, c.tarnNamespace()); err != nil {
		return err
	}
	in, err := c.chooseInstallation(ctx)
	if err != nil {
		return err
	}
	report := survey.Report{Cluster: survey.Take(ctx, c.kube, in)}
	var messages bytes.Buffer
	var unread error
	report.Storage, unread = c.readOverview(ctx, &messages)
	if ctx.Err() != nil {
		return cmp.Or(unread, ctx.Err())
	}
	report.IsPartial = unread != nil
	printErr := report.Print(os.Stdout, format)
	_, messagesErr := messages.WriteTo(os.Stderr)
	return cmp.Or(printErr, messagesErr, unread)
}

func (c *call) statusFormat() (string, error) {
	switch format := input.Word(c.flag("output")); {
	case !slices.Contains([]string{"", "json", "yaml", "wide"}, format):
		return "", fmt.Errorf("--output is %q; it must be one of json, yaml, wide", format)
	case !c.isOn("json"):
		return format, nil
	case format != "" && format != "json":
		return "", fmt.Errorf("cannot combine --json with --output %s: pass only one of them", format)
	}
	return "json", nil
}

// readOverview runs `tarn status`. If some hosts or pools are unreadable, it returns both an overview and an error.
func (c *call) readOverview(ctx context.Context, messages *bytes.Buffer) (*overview.Overview, error) {
	ctx, cancel := context.WithTimeout(ctx, overviewTimeout)
	defer cancel()
	if err := c.connect(ctx); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	c.passed = ""
	err := c.runTarn(ctx, podexec.Streams{Out: &out, Err: messages}, "--output=json")
	var o *overview.Overview
	parseErr := json.Unmarshal(out.Bytes(), &o)
	switch pod := c.target.Pod; {
	case parseErr == nil && o != nil:
		return o, err
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return nil, fmt.Errorf("pod %s has not answered within %s: read `kubectl -n %s logs %[1]s`, and delete the pod to restart it", pod.Name, overviewTimeout, pod.Namespace)
	case err == nil:
		return nil, fmt.Errorf("pod %s has sent an invalid status: install the plugin of Tarn's version", pod.Name)
	}
	return nil, err
}
