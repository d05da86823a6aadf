package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// originAnnotation holds Wish.Origin, so that a repeated command recognizes its own result.
// It is on the claim, or on the PersistentVolume if the user's tool creates the claim.
const originAnnotation = "tarn-csi.github.io/restored-from"

// Wish describes a claim that a command is about to create.
type Wish struct {
	// Source is the claim that had the data. It can be empty or gone.
	Source volume.Owner
	Claim  volume.Owner
	// Origin identifies the snapshot or the backup.
	Origin string
	// Handle is the ID of the new volume, if it is known in advance.
	Handle string

	class   string
	inPlace bool
}

// Rename returns the claim that a value of --as names: CLAIM, NAMESPACE/CLAIM, NAMESPACE/ or "".
func Rename(source volume.Owner, as string) volume.Owner {
	namespace, claim, hasNamespace := strings.Cut(strings.TrimSpace(as), "/")
	if !hasNamespace {
		namespace, claim = source.Namespace, namespace
	}
	return volume.Owner{Namespace: namespace, Claim: cmp.Or(claim, source.Claim)}
}

// Plan holds the claims that one command may create.
type Plan struct {
	Client *kubectl.Client
	Driver string
	// OnlyVolumes leaves the claims to the user's tool. Note then receives the rule by which each of them must bind.
	OnlyVolumes bool
	Note        func(string)

	wishes []Wish
	// volumes caches the cluster's PersistentVolumes once for all calls of Add, and once for Create.
	volumes   []kubectl.Volume
	hasListed bool
}

// Add fails if a claim's namespace is missing, or if another volume has taken its name.
func (p *Plan) Add(ctx context.Context, w Wish) error {
	if !volume.ValidSubdomain(w.Claim.Namespace) || !volume.ValidSubdomain(w.Claim.Claim) {
		return fmt.Errorf("the new claim is %q: pass --as NAMESPACE/CLAIM", w.Claim)
	}
	// The right to create claims does not include the right to read their namespace.
	switch namespace, err := kubectl.Get[kubectl.Namespace](ctx, p.Client, "", w.Claim.Namespace); {
	case kubectl.IsForbidden(err):
	case err != nil:
		return err
	case namespace == nil || namespace.IsDeleted():
		return fmt.Errorf("namespace %s is missing or being deleted: create it first", w.Claim.Namespace)
	}
	var err error
	if w.inPlace, err = p.checkName(ctx, w); err != nil {
		return err
	}
	if w.class, err = p.classOf(ctx, w.Source); err != nil {
		return err
	}
	p.wishes = append(p.wishes, w)
	return nil
}

func takenError(claim volume.Owner) error {
	return fmt.Errorf("claim %s already exists, and --apply never replaces a claim: name another claim with --as, or select only the other claims", claim)
}

func (p *Plan) checkName(ctx context.Context, w Wish) (inPlace bool, err error) {
	claim, err := kubectl.Get[kubectl.Claim](ctx, p.Client, w.Claim.Namespace, w.Claim.Claim)
	switch {
	case err != nil:
		return false, err
	case p.OnlyVolumes && isWaiting(claim):
		return false, p.checkReservations(ctx, w)
	case claim == nil:
		return false, nil
	case claim.IsDeleted() || claim.Spec.VolumeName == "":
		return false, takenError(w.Claim)
	}
	pv, err := kubectl.Get[kubectl.Volume](ctx, p.Client, "", claim.Spec.VolumeName)
	if err != nil {
		return false, err
	}
	inPlace = pv != nil && pv.IsReservedFor(*claim) && pv.Spec.CSI.Driver == p.Driver
	hasSameOrigin := claim.Annotations[originAnnotation] == w.Origin
	if hasSameOrigin || (inPlace && p.isResultOf(w, *pv)) {
		return inPlace, nil
	}
	return false, takenError(w.Claim)
}

// isResultOf reports whether a PersistentVolume has the data that a wish selects.
func (p *Plan) isResultOf(w Wish, pv kubectl.Volume) bool {
	return pv.Spec.CSI.Driver == p.Driver && (pv.Annotations[originAnnotation] == w.Origin || pv.Spec.CSI.VolumeHandle == w.Handle)
}

// classOf returns "" unless the claim and its class exist, and the class belongs to the driver.
func (p *Plan) classOf(ctx context.Context, source volume.Owner) (string, error) {
	if source.Claim == "" || source.Namespace == "" {
		return "", nil
	}
	claim, err := kubectl.Get[kubectl.Claim](ctx, p.Client, source.Namespace, source.Claim)
	if err != nil || claim == nil || claim.Spec.StorageClassName == "" {
		return "", err
	}
	class, err := kubectl.Get[kubectl.Class](ctx, p.Client, "", claim.Spec.StorageClassName)
	if err != nil || class == nil || class.Provisioner != p.Driver {
		return "", err
	}
	return class.Name, nil
}

// IsInPlace reports whether all claims and their PersistentVolumes exist.
func (p *Plan) IsInPlace() bool {
	return len(p.wishes) > 0 && !slices.ContainsFunc(p.wishes, func(w Wish) bool { return !w.inPlace })
}

// CommonClass returns the storage class of the source claims, or "" if they differ.
func (p *Plan) CommonClass() string {
	if len(p.wishes) == 0 || slices.ContainsFunc(p.wishes, func(w Wish) bool { return w.class != p.wishes[0].class }) {
		return ""
	}
	return p.wishes[0].class
}
