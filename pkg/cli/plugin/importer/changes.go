package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// noteChanges names what the claim's next PersistentVolume does differently. The host names the changes of the dataset.
func (j *job) noteChanges(ctx context.Context) error {
	if j.Action == Undo {
		j.notePolicy()
		return nil
	}
	if j.theirs == nil {
		return nil
	}
	j.noteAffinity()
	j.noteMetadata()
	return cmp.Or(j.noteMounts(), j.noteSharing(ctx))
}

func (j *job) notePolicy() {
	if policy := j.journal.Policy; policy != retain {
		j.addNotes(fmt.Sprintf("its PersistentVolume gets the policy Retain, because the old driver has no trash: once your manifests deploy again, "+
			"`kubectl patch pv %s -p '{\"spec\":{\"persistentVolumeReclaimPolicy\":%q}}'` restores the former policy", j.journal.OldVolume, policy))
	}
}

// noteAffinity does not keep the affinity, because it is immutable, and would outlast a move of the pool.
func (j *job) noteAffinity() {
	var conditions []string
	for _, term := range j.theirs.Spec.NodeAffinity.Required.NodeSelectorTerms {
		for _, r := range slices.Concat(term.MatchExpressions, term.MatchFields) {
			conditions = append(conditions, r.Key+" "+r.Operator+" "+strings.Join(r.Values, ","))
		}
	}
	if len(conditions) > 0 {
		j.addNotes(fmt.Sprintf("it loses its node affinity (%s), so its pods can start on other nodes and use the network: if they need a local filesystem, as SQLite does, give them a nodeSelector",
			strings.Join(conditions, "; ")))
	}
}

// noteMetadata does not copy the labels and annotations, because Argo CD prunes an unknown object that has its own.
func (j *job) noteMetadata() {
	keys := slices.Sorted(maps.Keys(merged(j.theirs.Labels, j.theirs.Annotations)))
	keys = slices.DeleteFunc(keys, func(key string) bool { return isAboutBinding(key) || key == lastApplied })
	if len(keys) > 0 {
		j.addNotes("the new PersistentVolume lacks these labels and annotations of the old one: " + strings.Join(keys, ", "))
	}
}

func (j *job) noteMounts() error {
	describe := func(options []string) string {
		return cmp.Or(strings.Join(slices.Sorted(slices.Values(options)), ","), "none")
	}
	if before, after := describe(j.theirs.Spec.MountOptions), describe(j.class.MountOptions); before != after {
		j.addNotes(fmt.Sprintf("its mount options change from %s to those of the class: %s", before, after))
	}
	source, err := j.csiSource()
	if losesFSType := j.theirs.Spec.CSI.FSType != "" && source["fsType"] == ""; losesFSType && j.isForOneNode() && j.answer.Handle != "" {
		j.addNotes("Kubernetes no longer applies a pod's fsGroup to it: if you need that, use a class with `fsType: nfs`")
	}
	return err
}

func (j *job) isForOneNode() bool {
	return slices.Contains(j.journal.Claim.AccessModes, "ReadWriteOnce")
}

// noteSharing covers a guard of zfs-localpv (verifyMountRequest in pkg/linux/zfs/mount.go).
func (j *job) noteSharing(ctx context.Context) error {
	object, err := j.findZFSVolume(ctx)
	if refusesSecondPod := object != nil && object.Spec.Shared != "yes"; refusesSecondPod && j.isForOneNode() && !j.journal.Request.IsBlock {
		j.addNotes("a second pod on the same node can now mount it: if its program must run alone, give its Deployment `strategy: Recreate`")
	}
	return err
}
