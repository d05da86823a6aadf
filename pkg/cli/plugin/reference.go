package plugin

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// generatedName matches UUIDs, and the names that Kubernetes and Tarn give to PersistentVolumes. Such a name
// is never taken for a claim, so that a tenant cannot redirect a command by naming a claim after a volume.
var generatedName = regexp.MustCompile(`^((pvc-|tarn-)?[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|(tarn-)?[0-9a-f]{32}|clone-[0-9a-f]{24}|restored-[0-9a-f]{16})$`)

// reference is an argument that names a volume.
type reference struct {
	// text is the argument for Tarn.
	text string
	// name has either a claim, a PersistentVolume, or nothing.
	name volume.Owner
	// mayBeID is true for A/B, which is a volume's ID unless such a claim exists.
	mayBeID bool
	// lookUp sets claim and pv if they exist.
	claim *kubectl.Claim
	pv    *kubectl.Volume
}

// parseReference needs a namespace only for a claim that lacks one. The namespace is "" if kubectl has no context.
func parseReference(text, namespace string) (reference, error) {
	prefix, name, hasPrefix := strings.Cut(text, "/")
	switch {
	case generatedName.MatchString(text):
		return reference{text: text, name: volume.Owner{Volume: text}}, nil
	case !hasPrefix:
		name = text
	case slices.Contains([]string{"pvc", "persistentvolumeclaim", "persistentvolumeclaims"}, prefix):
	case slices.Contains([]string{"pv", "persistentvolume", "persistentvolumes"}, prefix) && volume.ValidSubdomain(name):
		return reference{text: name, name: volume.Owner{Volume: name}}, nil
	case volume.ValidSubdomain(prefix) && volume.ValidSubdomain(name) && !generatedName.MatchString(name):
		return reference{text: text, name: volume.Owner{Namespace: prefix, Claim: name}, mayBeID: true}, nil
	default:
		return reference{text: text}, nil
	}
	if namespace == "" {
		return reference{}, kubectl.ErrNoContext
	}
	if !volume.ValidSubdomain(name) || !volume.ValidSubdomain(namespace) {
		return reference{}, fmt.Errorf("%q in namespace %q is not a valid claim: write NAMESPACE/CLAIM, or the volume's ID", name, namespace)
	}
	return reference{text: namespace + "/" + name, name: volume.Owner{Namespace: namespace, Claim: name}}, nil
}

func (r *reference) lookUp(ctx context.Context, kube *kubectl.Client) (err error) {
	name := r.name.Volume
	if r.name.Claim != "" {
		if r.claim, err = kubectl.Get[kubectl.Claim](ctx, kube, r.name.Namespace, r.name.Claim); r.claim == nil {
			return err
		}
		name = r.claim.Spec.VolumeName
	}
	if name == "" {
		return nil
	}
	pv, err := kubectl.Get[kubectl.Volume](ctx, kube, "", name)
	if pv != nil && (r.claim == nil || pv.IsReservedFor(*r.claim)) {
		r.pv = pv
	}
	return err
}
