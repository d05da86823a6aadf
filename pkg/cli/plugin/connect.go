package plugin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/shell"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/install"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

const namespaceVariable = "KUBECTL_TARN_NAMESPACE"

// tarnNamespace returns the namespace that the user has named for Tarn's pods, or "".
func (c *call) tarnNamespace() string {
	return cmp.Or(c.flag("tarn-namespace"), os.Getenv(namespaceVariable))
}

func (c *call) findInstallations(ctx context.Context) (err error) {
	if c.installations == nil {
		c.installations, err = install.Find(ctx, c.kube, c.tarnNamespace())
	}
	return err
}

// connect chooses the installation and the pod, once.
func (c *call) connect(ctx context.Context) (err error) {
	if c.target != nil {
		return nil
	}
	if c.installation, err = c.chooseInstallation(ctx); err != nil {
		return err
	}
	if in := c.installation; in.IsGuessed && !c.is(inspects) {
		return fmt.Errorf("cannot verify that the pods in namespace %s are Tarn's, because no readable ClusterRoleBinding names it: "+
			"if they are, pass --tarn-namespace %[1]s or set %s", in.Namespace, namespaceVariable)
	}
	if given := c.flag("namespace"); given != "" && given != c.installation.Namespace && c.scope == wholeCluster && len(c.volumes) == 0 && !c.is(inspects) {
		return fmt.Errorf("this command covers the whole installation in namespace %s: omit -n, or choose another with --tarn-namespace", c.installation.Namespace)
	}
	switch c.target, err = c.choosePod(ctx); {
	case errors.Is(err, install.ErrNoPod) && c.installation.WantsServers():
		return errors.New("cannot read the hosts and pools, because no pod of a router or a controller exists")
	case errors.Is(err, install.ErrNoPod) && c.path == "ui":
		return fmt.Errorf("%w: the page needs a router or a controller in the cluster", err)
	case errors.Is(err, install.ErrNoPod):
		return fmt.Errorf("%w: if one should run in the cluster, install Tarn's chart again, and otherwise run it as root on the storage host:\n  tarn %s",
			err, shell.Quote(c.tarnArgs()))
	case err != nil:
		return err
	}
	return c.checkZone()
}

func (c *call) chooseInstallation(ctx context.Context) (*install.Installation, error) {
	if err := c.findInstallations(ctx); err != nil {
		return nil, err
	}
	driver := c.flag("driver")
	needsHint := driver == "" && len(c.installations) > 1 && !c.is(live)
	for _, r := range c.volumes {
		if needsHint {
			if err := r.lookUp(ctx, c.kube); err != nil && !kubectl.IsForbidden(err) {
				return nil, err
			}
		}
		if r.pv == nil {
			continue
		}
		if driver = cmp.Or(driver, r.pv.Spec.CSI.Driver); driver != r.pv.Spec.CSI.Driver {
			return nil, fmt.Errorf("%s belongs to another driver than %s: use one command for each driver", r.name, driver)
		}
	}
	return install.Choose(c.installations, driver)
}

func (c *call) choosePod(ctx context.Context) (*install.Target, error) {
	in := c.installation
	if node := c.flag("node"); node != "" && c.own == "node" {
		return c.connectOnNode(ctx, in.Nodes, install.Node, node)
	}
	if node := c.flag("controller"); node != "" {
		return c.connectOnNode(ctx, in.Controllers, install.Controller, node)
	}
	if len(in.Routers) > 0 {
		return install.Connect(ctx, c.kube, in.Routers...)
	}
	if c.is(destroys) && len(in.Controllers) > 1 {
		return nil, errors.New("this installation cannot search all storage hosts at once: pass --controller with the node of the host, or run the command on a host outside the cluster")
	}
	return in.Locate(ctx, c.kube, install.Search{Volumes: c.args[:len(c.volumes)], InTrash: c.is(inTrash)}, c.note)
}

func (c *call) connectOnNode(ctx context.Context, pods []kubectl.Pod, component, node string) (*install.Target, error) {
	if pods = install.OnNode(pods, node); len(pods) == 0 {
		return nil, fmt.Errorf("node %s has no %s pod of Tarn: see `kubectl -n %s get pods -o wide`", node, component, c.installation.Namespace)
	}
	return install.Connect(ctx, c.kube, pods...)
}
