package simulation

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// cluster is a Kubernetes API with claims and PersistentVolumes. It implements rebind.Cluster.
type cluster struct {
	id     string
	claims map[string]*claimObject
	pvs    map[string]kube.PV
}

// claimObject is one life of a claim in the namespace shop.
type claimObject struct {
	uid, annotation string
	// isAnswered is true if a user has annotated the pending claim. isLeftover is true if nobody means the annotation.
	isAnswered, isLeftover bool
	// pv is empty while the claim is pending.
	pv string
	// events has a line for each event.
	events string
	// pod is nil while the volume is not published.
	pod *pod
}

func (o *claimObject) hasEvent(words string) bool { return strings.Contains(o.events, words) }

func newCluster(id string) *cluster {
	return &cluster{id: id, claims: map[string]*claimObject{}, pvs: map[string]kube.PV{}}
}

func (k *cluster) bind(o *claimObject, pv, volumeID string) {
	o.pv, k.pvs[pv] = pv, kube.PV{Name: pv, VolumeID: volumeID}
}

// release deletes a bound claim, and returns its PersistentVolume.
func (k *cluster) release(claim string) kube.PV {
	pv := k.pvs[k.claims[claim].pv]
	pv.IsRetained = true
	k.pvs[pv.Name] = pv
	delete(k.claims, claim)
	return pv
}

func (k *cluster) volumeOf(claim string) string { return k.pvs[k.claims[claim].pv].VolumeID }

func (k *cluster) ID(context.Context) (string, error) { return k.id, nil }

func (k *cluster) Claim(_ context.Context, owner volume.Owner) (kube.Claim, error) {
	o := k.claims[owner.Claim]
	if o == nil {
		return kube.Claim{}, nil
	}
	var added []string
	if o.isAnswered {
		added = []string{volume.RebindAnnotation}
	}
	return kube.Claim{
		AddedAnnotations: added,
		Reference:        kube.Reference{Namespace: owner.Namespace, Name: owner.Claim, UID: o.uid},
		Annotations:      map[string]string{volume.RebindAnnotation: o.annotation},
	}, nil
}

func (k *cluster) PV(_ context.Context, name string) (kube.PV, error) { return k.pvs[name], nil }

func (k *cluster) PVNames(context.Context) (map[string][]string, error) {
	names := map[string][]string{}
	for name, pv := range k.pvs {
		names[pv.VolumeID] = append(names[pv.VolumeID], name)
	}
	return names, nil
}

func (k *cluster) RecordEvent(_ context.Context, claim kube.Claim, reason, message string) error {
	k.claims[claim.Name].events += reason + ": " + message + "\n"
	return nil
}
