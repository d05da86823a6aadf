package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/test/k8s/specs"
)

// passesSuite installs the chart and runs specs of the External Storage suite. It changes the cluster for each need in turn.
func (c *cluster) passesSuite(ctx context.Context, s suite, pending []specs.Spec) error {
	c.localAccess = s.local
	err := c.acts(ctx,
		act{"kube-scheduler", c.startScheduler},
		c.release(firstVersion),
		act{"images of Tarn, the sidecars and the suite", c.writeSuiteImages},
		act{"the storage host joins", func(ctx context.Context) (string, error) { return c.startNode(ctx, nodeName) }},
		act{"roles of the snapshot-controller", c.allowSnapshotController},
		act{"snapshot-controller", c.startSnapshotController},
		act{"admission policy for the suite's classes", c.correctClasses},
		act{"the chart is installed", c.installForSuite},
	)
	if err != nil {
		return err
	}
	failures := 0
	for _, phase := range []struct {
		need          specs.Need
		jobs          int
		before, after []act
	}{
		{need: specs.OneNode, jobs: s.jobs},
		{specs.TwoNodes, s.jobs, []act{{"a second node joins", c.joinForSuite}}, []act{{"no volume is attached", c.detached}, {"the second node leaves", c.removeLateNode}}},
		{need: specs.Alone, jobs: 1, before: []act{{"the chart gets values for single specs", c.upgradeForSingleSpecs}}},
	} {
		list := slices.DeleteFunc(slices.Clone(pending), func(spec specs.Spec) bool { return spec.Need() != phase.need })
		if len(list) == 0 {
			continue
		}
		if err := c.acts(ctx, phase.before...); err != nil {
			return err
		}
		failed, err := s.run(ctx, c, list, phase.jobs)
		if err != nil {
			return err
		}
		failures += failed
		if err := c.acts(ctx, phase.after...); err != nil {
			return err
		}
	}
	if failures > 0 {
		return fmt.Errorf("%d of %d specs failed", failures, len(pending))
	}
	return c.step(ctx, "nothing was forbidden", c.checkPods)
}

// writeSuiteImages adds stand-ins for the suite's images. The specs use only a shell and its tools, and two commands of agnhost.
func (c *cluster) writeSuiteImages(ctx context.Context) (string, error) {
	applets, err := c.output(ctx, c.program("busybox"), "--list")
	if err != nil {
		return "", err
	}
	names, err := c.output(ctx, filepath.Join(c.built, "suite"), "-list-images")
	if err != nil {
		return "", err
	}
	var list []image
	for _, name := range strings.Fields(names) {
		standIn := image{name: name, program: c.program("busybox"), args: []string{"sh"}, busybox: c.program("busybox"), applets: strings.Fields(applets)}
		switch repository, _, _ := strings.Cut(base(name), ":"); repository {
		case "agnhost":
			standIn.program, standIn.args = filepath.Join(c.built, "agnhost"), nil
			list = append(list, standIn)
		case "glibc-dns-testing":
			// The specs need GNU's dd for oflag=nocache. The shell of busybox would prefer its own dd.
			standIn.files = []string{"/bin/sh", "/bin/dd", "/lib/x86_64-linux-gnu/libc.so.6", "/lib64/ld-linux-x86-64.so.2"}
			standIn.applets = slices.DeleteFunc(standIn.applets, func(name string) bool { return name == "sh" || name == "dd" })
			list = append(list, standIn)
		case "busybox", "nginx":
			list = append(list, standIn)
		}
	}
	return c.writeImagesWith(ctx, list, c.userFile("tarn-"+firstVersion+".oci.tar"))
}

func (c *cluster) allowSnapshotController(ctx context.Context) (string, error) {
	_, err := c.kubectl(ctx, "apply", "-f", c.program("rbac-snapshot-controller.yaml"))
	return "", err
}

func (c *cluster) correctClasses(ctx context.Context) (string, error) {
	_, err := c.kubectl(ctx, "apply", "-f", filepath.Join(suiteFiles, "policy.yaml"))
	return "", err
}

func (c *cluster) installForSuite(ctx context.Context) (string, error) {
	values, err := filepath.Abs(filepath.Join(suiteFiles, "values.yaml"))
	if err != nil {
		return "", err
	}
	_, err = c.asUser(ctx, fmt.Sprintf("helm install tarn ./tarn-*.tgz --namespace tarn --create-namespace --wait --timeout 15m "+
		"--values %q --set localAccess=%t", values, c.localAccess), "")
	if err != nil {
		return "", err
	}
	return "", c.wait(ctx, "jsonpath={.spec.drivers[0].name}=io.github.tarn-csi", "csinode/"+nodeName)
}

func (c *cluster) joinForSuite(ctx context.Context) (string, error) {
	if _, err := c.startNode(ctx, lateNode); err != nil {
		return "", err
	}
	return "", c.wait(ctx, "jsonpath={.spec.drivers[0].name}=io.github.tarn-csi", "csinode/"+lateNode)
}

func (c *cluster) detached(ctx context.Context) (string, error) {
	return "", c.gone(ctx, "volumeattachments")
}

// upgradeForSingleSpecs sets values that would slow down the other specs. One spec attaches as many volumes as the node allows.
// Another expects the capacity of a class with immediate binding, which the scheduler does not need.
func (c *cluster) upgradeForSingleSpecs(ctx context.Context) (string, error) {
	const most = "3"
	_, err := c.asUser(ctx, "helm upgrade tarn ./tarn-*.tgz --namespace tarn --reuse-values --wait --timeout 15m "+
		"--set 'sidecarArgs.provisioner={--capacity-for-immediate-binding}' --set nodeConfig.maxVolumesPerNode="+most, "")
	if err != nil {
		return "", err
	}
	return "", c.wait(ctx, "jsonpath={.spec.drivers[0].allocatable.count}="+most, "csinode/"+nodeName)
}
