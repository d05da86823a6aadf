package plugin

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkSelection refuses a command line that would mean one thing to kubectl and another thing to Tarn.
func (c *call) checkSelection() error {
	everywhere, hasNamespace := c.isOn("all-namespaces"), c.flag("namespace") != ""
	switch {
	case c.path == "recover" && c.flag("cluster") != "":
		return errors.New("--cluster is ambiguous here: name the lost cluster with --from-cluster, and the cluster to work on with --context")
	case c.flag("controller") != "" && c.own == "node" && c.flag("node") != "":
		return errors.New("cannot combine --controller with --node: pass only one of them")
	case len(c.args) > 0 && (everywhere || c.isOn("all")):
		return errors.New("cannot combine names with -A or --all: pass only one of them")
	case len(c.args) > 0, c.is(inspects):
	case everywhere && hasNamespace:
		return errors.New("cannot combine -n with -A: pass only one of them")
	case hasNamespace && (c.scope == onlyAll || c.scope == noNamespace):
		return errors.New("this command cannot select a whole namespace: name the claims, or pass -A instead of -n")
	case c.scope == onlyAll && !everywhere:
		return errors.New("nothing is selected: name the claims, or pass -A")
	case c.scope == oneNamespace && !hasNamespace:
		return errors.New("nothing is selected: name the claims, or pass -n NAMESPACE")
	case c.scope == givenNamespace && !everywhere && !hasNamespace && c.flag("from-class") == "":
		return errors.New("nothing is selected: name the claims, or pass -n NAMESPACE or -A")
	}
	return nil
}

// selectVolumes turns the claims and the namespace into Tarn's arguments.
func (c *call) selectVolumes(ctx context.Context) error {
	given := c.flag("namespace")
	for i := 0; i < len(c.args) && c.isVolume(i); i++ {
		r, err := parseReference(c.args[i], c.namespace)
		if errors.Is(err, kubectl.ErrNoContext) {
			return fmt.Errorf("%w; to use kubectl without a context, pass -n", err)
		}
		if err != nil {
			return err
		}
		if given != "" && r.name.Namespace != given {
			return fmt.Errorf("%s is not in namespace %s: omit -n, which names the namespace of claims, or write pvc/CLAIM", r.text, given)
		}
		if err := c.refuseLookalike(ctx, c.args[i], r); err != nil {
			return err
		}
		if c.is(live) {
			if err := c.followBinding(ctx, &r); err != nil {
				return err
			}
		}
		if r.pv == nil && generatedName.MatchString(r.name.Claim) && c.path != "describe" {
			return fmt.Errorf("claim %s could be taken for the ID of another volume: name its volume by the UUID", r.text)
		}
		c.volumes, c.args[i] = append(c.volumes, r), r.text
	}
	switch everywhere := c.isOn("all-namespaces"); {
	case everywhere && c.cmd.Flags().Lookup("all") != nil:
		c.added = append(c.added, "--all")
	case everywhere, c.scope == wholeCluster:
	case len(c.args) > 0 && (c.is(live) || !strings.HasPrefix(c.path, "backup ")):
	case given != "":
		if c.added = append(c.added, "--namespace="+given); c.isOn("all") {
			c.added = append(c.added, "--all=false")
		}
	case len(c.args) == 0 && c.scope == currentNamespace && c.namespace != "":
		c.added = append(c.added, "--namespace="+c.namespace)
		c.note("showing namespace " + c.namespace + ": pass -A for all namespaces")
	}
	return nil
}

// refuseLookalike fails for a claim that has the name of a volume. A tenant could name a claim after another tenant's
// PersistentVolume, and then request a rollback or a copy of it.
func (c *call) refuseLookalike(ctx context.Context, text string, r reference) error {
	namespace, name, hasPrefix := strings.Cut(text, "/")
	if !hasPrefix {
		namespace, name = c.namespace, text
	}
	if r.text != text || !generatedName.MatchString(name) || !volume.ValidSubdomain(namespace) {
		return nil
	}
	claim, err := kubectl.Get[kubectl.Claim](ctx, c.kube, namespace, name)
	if claim != nil || kubectl.IsForbidden(err) {
		return errors.Join(fmt.Errorf("%s can also be a claim in namespace %s: write pvc/%[1]s for the claim, or pv/%[1]s for the volume", name, namespace), err)
	}
	return err
}

// followBinding prefers the bound volume, because the claim that a volume has recorded can be outdated.
func (c *call) followBinding(ctx context.Context, r *reference) error {
	switch err := r.lookUp(ctx, c.kube); {
	case kubectl.IsForbidden(err) && (c.is(inspects) || r.name.Claim == ""):
		c.note(err.Error())
	case err != nil:
		return err
	case r.pv != nil && r.pv.Spec.CSI.VolumeHandle == "":
		return fmt.Errorf("%s belongs to another driver: its PersistentVolume does not use CSI", r.text)
	case r.pv != nil:
		r.text = r.pv.Spec.CSI.VolumeHandle
	case r.claim != nil && !c.is(inspects):
		return fmt.Errorf("claim %s is not bound: see `kubectl tarn describe %[1]s`, or pass the ID of a volume", r.text)
	case r.name.Claim != "" && !c.is(inspects):
		return fmt.Errorf("claim %s does not exist: name a volume without a claim by its UUID from `kubectl tarn volumes -A -o wide`", r.text)
	}
	return nil
}
