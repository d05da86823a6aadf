package importer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/controller/importing"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// selectJobs starts from the PersistentVolumes, because the claim of an interrupted import can be missing.
func (im *Importer) selectJobs(ctx context.Context, s Selection) (jobs []*job, _ error) {
	volumes, err := kubectl.List[kubectl.Volume](ctx, im.Kube, "")
	if err != nil {
		return nil, err
	}
	for _, pv := range volumes {
		if j := im.jobOf(pv, volumes); j != nil && s.matches(j) && (len(s.Claims) > 0 || j.isCandidate(s)) {
			jobs = append(jobs, j)
		}
	}
	for _, name := range s.Claims {
		if !slices.ContainsFunc(jobs, func(j *job) bool { return j.name() == name }) {
			jobs = append(jobs, &job{Importer: im, journal: journal{Request: importing.Request{Claim: name}}, obstacles: []string{"the claim does not exist, or is not bound"}})
		}
	}
	slices.SortStableFunc(jobs, func(a, b *job) int { return cmp.Compare(a.name().String(), b.name().String()) })
	return jobs, nil
}

func (s Selection) matches(j *job) bool {
	return (len(s.Claims) == 0 || slices.Contains(s.Claims, j.name())) &&
		(s.Namespace == "" || s.Namespace == j.name().Namespace) && (s.OldClass == "" || s.OldClass == j.journal.OldClass)
}

// isCandidate reports whether a namespace or a class selects the claim.
func (j *job) isCandidate(s Selection) bool {
	if hasBegun := j.theirs == nil || j.theirs.Annotations[annotation] != ""; hasBegun {
		return true
	}
	return j.Action == Import && (isOfOldDriver(j.theirs) || s.OldClass != "")
}

// reachesDataOf reports whether another PersistentVolume, of any driver, leads to the dataset of an old one. It ignores
// the server, which can have many names, because a UUID in a path or in a target's name already identifies the dataset.
func reachesDataOf(other, old kubectl.Volume) bool {
	name, target := old.Spec.CSI.VolumeHandle, old.Spec.CSI.VolumeAttributes["iqn"]
	spec, attributes := other.Spec, other.Spec.CSI.VolumeAttributes
	paths := []string{spec.NFS.Path, spec.HostPath.Path, spec.Local.Path, attributes["share"], attributes["subDir"], attributes["subdir"]}
	hasSameHandle := spec.CSI.Driver == old.Spec.CSI.Driver && spec.CSI.VolumeHandle == name
	hasSamePath := slices.ContainsFunc(paths, func(p string) bool { return strings.Contains("/"+p+"/", "/"+name+"/") })
	hasSameTarget := target != "" && strings.EqualFold(cmp.Or(spec.ISCSI.IQN, attributes["iqn"]), target)
	return hasSameHandle || hasSamePath || hasSameTarget
}

// jobOf returns nil for a volume without a claim, and for the second volume of an import.
func (im *Importer) jobOf(pv kubectl.Volume, all []kubectl.Volume) *job {
	stored, err := readJournal(&pv)
	j := &job{Importer: im, journal: stored, theirs: &pv}
	j.addObstacles(err)
	switch {
	case stored.Action == "" && pv.Status.Phase != "Bound" && err == nil:
		return nil
	case stored.Action == "":
		j.journal = journal{Driver: im.Driver, OldVolume: pv.Name, OldClass: pv.Spec.StorageClassName, KeepsSources: true}
		j.journal.Request.Claim = volume.Owner{Namespace: pv.Spec.ClaimRef.Namespace, Claim: pv.Spec.ClaimRef.Name}
	case pv.Name == stored.OldVolume:
	case slices.ContainsFunc(all, func(other kubectl.Volume) bool { return other.Name == stored.OldVolume }):
		return nil
	default:
		j.theirs = nil
		return j
	}
	for _, other := range all {
		if im.Action == Import && isOfOldDriver(&pv) && other.Name != pv.Name && reachesDataOf(other, pv) {
			j.addObstacles(fmt.Errorf("the PersistentVolume %s has the same dataset: set its policy to Retain, and delete it", other.Name))
		}
	}
	return j
}
