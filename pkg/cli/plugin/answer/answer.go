// Package answer selects the earlier volumes that pending claims get. It only sets annotations, so the user's
// own rights decide which claims it can change.
package answer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Answer has one of its fields set.
type Answer struct {
	// Volume is a UUID or ID. Origin is an installation or a cluster.
	Volume, Origin string
	// Keeps confirms the annotation that a claim has.
	IsEmpty, Keeps bool
}

// Check validates the answer for a number of named claims, which is zero for a namespace or all claims.
func (a Answer) Check(named int) error {
	given := slices.DeleteFunc([]bool{a.Volume != "", a.Origin != "", a.IsEmpty, a.Keeps}, func(isSet bool) bool { return !isSet })
	switch {
	case len(given) != 1:
		return errors.New("pass exactly one of --volume, --from, --empty and --keep")
	case a.Volume != "" && named != 1:
		return errors.New("a volume belongs to one claim: name that claim, or use --from")
	}
	return nil
}

// Claim is a pending claim.
type Claim struct {
	kubectl.Meta
	// Question is the claim's last warning, or empty if the user has named the claim.
	Question string
}

// Named returns a claim that must be pending.
func Named(ctx context.Context, c kubectl.Caller, namespace, name string) (Claim, error) {
	claim, err := kubectl.Get[kubectl.Claim](ctx, c, namespace, name)
	switch {
	case err != nil:
		return Claim{}, err
	case claim == nil:
		return Claim{}, fmt.Errorf("claim %s/%s does not exist: create it first", namespace, name)
	case claim.Spec.VolumeName != "":
		return Claim{}, fmt.Errorf("claim %s/%s already has a volume: to replace that, annotate it with %s, and recreate it", namespace, name, volume.RebindAnnotation)
	}
	return Claim{Meta: claim.Meta}, nil
}

// Waiting returns the pending claims whose last warning asks for the annotation. An empty namespace selects all.
func Waiting(ctx context.Context, c kubectl.Caller, namespace string) (list []Claim, _ error) {
	var flags []string
	if namespace == "" {
		flags = []string{"--all-namespaces"}
	}
	claims, err := kubectl.List[kubectl.Claim](ctx, c, namespace, flags...)
	if err != nil {
		return nil, err
	}
	events, err := kubectl.List[kubectl.Event](ctx, c, namespace, flags...)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(events, func(a, b kubectl.Event) int {
		return cmp.Or(a.LastTimestamp, a.EventTime).Compare(cmp.Or(b.LastTimestamp, b.EventTime))
	})
	lastFailure := map[string]string{}
	for _, e := range events {
		if e.Reason == "ProvisioningFailed" {
			lastFailure[e.InvolvedObject.UID] = kubectl.PlainMessage(e.Message)
		}
	}
	for _, claim := range claims {
		if question := lastFailure[claim.UID]; claim.Spec.VolumeName == "" && asks(claim.Meta, question) {
			list = append(list, Claim{claim.Meta, question})
		}
	}
	return list, nil
}

// asks reports whether a warning asks for an answer. An annotated claim can wait for something else, such as a download,
// so it counts only if the warning objects to its annotation.
func asks(claim kubectl.Meta, warning string) bool {
	value := strings.TrimSpace(claim.Annotations[volume.RebindAnnotation])
	if isAnswered := value != "" || strings.Contains(warning, volume.InheritedAnswer); !isAnswered {
		return strings.Contains(warning, volume.RebindAnnotation)
	}
	if isLeftover := strings.Contains(warning, volume.LeftoverAnswer); isLeftover {
		return claim.Annotations[volume.ConfirmedAnnotation] != volume.Confirmation(claim.UID, value)
	}
	return strings.Contains(warning, volume.RefusedAnswer)
}

// Give annotates a claim, unless it has changed since it was read. It returns a line for the user.
func (a Answer) Give(ctx context.Context, c kubectl.Caller, claim Claim, isDryRun bool) (string, error) {
	name, value := claim.Namespace+"/"+claim.Name, a.valueFor(claim)
	switch {
	case value == "":
		return "", fmt.Errorf("claim %s has no annotation %s to keep", name, volume.RebindAnnotation)
	case isDryRun && claim.Question != "":
		return fmt.Sprintf("%s would get the answer %s to: %s", name, value, claim.Question), nil
	case isDryRun:
		return fmt.Sprintf("%s would get the answer %s", name, value), nil
	}
	annotations := kubectl.Fields{volume.RebindAnnotation: value, volume.ConfirmedAnnotation: volume.Confirmation(claim.UID, value)}
	_, err := kubectl.Patch[kubectl.Claim](ctx, c, claim.Meta, kubectl.Fields{"annotations": annotations}, nil)
	return fmt.Sprintf("%s has the answer %s", name, value), err
}

func (a Answer) valueFor(claim Claim) string {
	switch {
	case a.IsEmpty:
		return volume.RebindEmpty
	case a.Origin != "":
		return volume.RebindFrom + input.Word(a.Origin)
	case a.Keeps:
		return strings.TrimSpace(claim.Annotations[volume.RebindAnnotation])
	}
	return strings.TrimSpace(a.Volume)
}
