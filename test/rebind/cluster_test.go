package rebind

import (
	"context"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/protect/rebind"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// team runs one cluster at a time, and rebuilds it from the same manifests.
type team struct {
	*cluster
	lost []string
	// last is the last claim that was bound, or nil.
	last *claim
}

// claim is one life of the claim shop/data, with its PersistentVolume. All claims have that name.
type claim struct {
	cluster          *cluster
	number           int
	pool, annotation string
	// isAnswered is true once a user has annotated the waiting claim.
	isAnswered bool
	// pv has no name unless the PersistentVolume exists. uuid is empty unless the claim was bound.
	pv   kube.PV
	uuid string
	// err is the result of the last CreateVolume.
	err error
}

func (c *claim) name() string { return fmt.Sprint("pvc-", c.number) }

func (c *claim) exists() bool { return c.cluster.claim == c && !c.cluster.isLost() }

type router struct{ *rebind.Binder }

// cluster is an API server. That of a lost cluster does not answer, but its sidecars keep running.
type cluster struct {
	world   *world
	team    *team
	id      string
	routers [2]router
	claim   *claim
	history []*claim
}

func (k *cluster) isLost() bool { return k.team.cluster != k }

func (k *cluster) newRouter() router {
	return router{rebind.New(rebind.Config{Cluster: k, Hosts: k.world.hosts, Log: quiet.Logger()})}
}

func (k *cluster) request(ctx context.Context, what string) error {
	if k.world.await(ctx, step{what: "get " + what}) != nil || k.isLost() {
		return errInjected
	}
	return nil
}

func (k *cluster) ID(context.Context) (string, error) { return k.id, nil }

func (k *cluster) Claim(ctx context.Context, _ volume.Owner) (kube.Claim, error) {
	if err := k.request(ctx, "claim"); err != nil || k.claim == nil {
		return kube.Claim{}, err
	}
	found := kube.Claim{Reference: kube.Reference{UID: fmt.Sprint(k.claim.number)}, Annotations: map[string]string{volume.RebindAnnotation: k.claim.annotation}}
	if k.claim.isAnswered {
		found.AddedAnnotations = []string{volume.RebindAnnotation}
	}
	return found, nil
}

func (k *cluster) PV(ctx context.Context, name string) (kube.PV, error) {
	err := k.request(ctx, name)
	for _, c := range k.history {
		if err == nil && c.pv.Name == name {
			return c.pv, nil
		}
	}
	return kube.PV{}, err
}

func (k *cluster) PVNames(ctx context.Context) (map[string][]string, error) {
	err, names := k.request(ctx, "PersistentVolumes"), map[string][]string{}
	for _, c := range k.history {
		if err == nil && c.pv.Name != "" {
			names[c.pv.VolumeID] = append(names[c.pv.VolumeID], c.pv.Name)
		}
	}
	return names, err
}

func (*cluster) RecordEvent(context.Context, kube.Claim, string, string) error { return nil }
