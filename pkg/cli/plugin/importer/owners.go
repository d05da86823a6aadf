package importer

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// readOwner returns the zero value if the owner is gone.
func (j *job) readOwner(ctx context.Context, owner kubectl.Fields) (kubectl.Meta, error) {
	group, version := path.Split(fmt.Sprint(owner["apiVersion"]))
	kind, name := fmt.Sprintf("%s.%s.%s", owner["kind"], version, strings.TrimSuffix(group, "/")), fmt.Sprint(owner["name"])
	var found struct{ Metadata kubectl.Meta }
	switch err := kubectl.Decode(ctx, j.Kube, &found, "get", "--namespace="+j.name().Namespace, "--output=json", "--ignore-not-found", "--", kind, name); {
	case err != nil && !kubectl.LacksResource(err):
		return kubectl.Meta{}, fmt.Errorf("cannot read the claim's owner %s: %w", name, err)
	case found.Metadata.UID != owner["uid"] || found.Metadata.IsDeleted():
		return kubectl.Meta{}, nil
	}
	return found.Metadata, nil
}

// livingOwners omits the owners that were deleted while the claim was missing, such as a StatefulSet that has been
// recreated with the new class. The garbage collector would delete the claim for them, and its data with it.
func (j *job) livingOwners(ctx context.Context) (living []kubectl.Fields, _ error) {
	for _, owner := range j.journal.Claim.Owners {
		switch found, err := j.readOwner(ctx, owner); {
		case err != nil:
			return nil, err
		case found.UID != "":
			living = append(living, owner)
		default:
			j.addNotes(fmt.Sprintf("its owner %s %s is gone, so the claim no longer refers to it", owner["kind"], owner["name"]))
		}
	}
	return living, nil
}

// prePopulated keeps KubeVirt's CDI from recreating the missing claim of a DataVolume (handlePvcCreation).
const prePopulated = "cdi.kubevirt.io/storage.prePopulated"

// checkDataVolume refuses a claim that CDI would recreate, because CDI would then write the original image over the disk.
func (j *job) checkDataVolume(ctx context.Context) error {
	for _, owner := range j.journal.Claim.Owners {
		if owner["kind"] != "DataVolume" {
			continue
		}
		found, err := j.readOwner(ctx, owner)
		_, isSafe := found.Annotations[prePopulated]
		wouldRefill := found.UID != "" && !isSafe
		if err != nil || wouldRefill {
			return cmp.Or(err, fmt.Errorf("its DataVolume would fill it again: run `kubectl -n %s annotate datavolume %s %s=%[2]s`", j.name().Namespace, found.Name, prePopulated))
		}
	}
	return nil
}
