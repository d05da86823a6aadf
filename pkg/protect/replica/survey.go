package replica

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"

	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/protect/replica/fit"
	"github.com/tarn-csi/tarn/pkg/protect/replica/manifest"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Survey describes a migration before it begins.
type Survey struct {
	Volumes int `json:"volumes"`
	// DataBytes is the size of the volumes without their snapshots.
	DataBytes int64 `json:"dataBytes"`
	// Obstacles prevent the migration. Each names its remedy.
	Obstacles []string `json:"obstacles,omitempty"`
	// LeftBehind lists what the migration does not copy.
	LeftBehind []string `json:"leftBehind,omitempty"`
	// Differences lists the other ways in which the target differs.
	Differences []string `json:"differences,omitempty"`
}

// survey checks both hosts and the nodes, and changes nothing.
func (p *Pool) survey(ctx context.Context, l local, host netip.AddrPort) (Survey, error) {
	own, err := p.stateOf(ctx, l)
	if err != nil {
		return Survey{}, err
	}
	tree, err := p.tree(ctx)
	if err != nil {
		return Survey{}, err
	}
	volumes := p.records(tree)
	pool, err := p.cfg.ZFS.PoolProperties(ctx, p.Parent)
	if err != nil {
		return Survey{}, err
	}
	source := fit.Source{Place: fit.NewPlace(pool, l.parent), Parent: l.parent, Volumes: tree.Volumes()}
	s := Survey{Volumes: len(volumes), LeftBehind: append(leftBehind(tree), source.PropertiesLeftBehind()...)}
	own.Role.ID = cmp.Or(own.Role.ID, volume.NewUUID())
	m := proposal{Sender: own, Nodes: nodesOf(volumes), Mountpoints: source.Mountpoints()}
	if m.Passwords, err = p.passwords(volumes); err != nil {
		return s, err
	}
	for _, e := range tree.Volumes() {
		bytes := e.Bytes("referenced")
		if e.Origin != nil {
			bytes = min(bytes, e.Bytes("used"))
		}
		s.DataBytes, m.NeededBytes = s.DataBytes+bytes, m.NeededBytes+max(bytes, e.Bytes("refreservation"))
		if !slices.Contains(m.Encryption, e.Encryption()) {
			m.Encryption = append(m.Encryption, e.Encryption())
		}
	}
	if s.Obstacles, err = call(ctx, p, host, inspect, m); err != nil {
		return s, err
	}
	target, err := call(ctx, p, host, describe, detail{IsFull: true})
	if !target.State.KnowsPublicationIDs && slices.ContainsFunc(volumes, hasPublicationIDs) {
		s.Obstacles = append(s.Obstacles, "the target would shut out the nodes of this version's attachments: upgrade Tarn there")
	}
	if err != nil {
		s.Differences = []string{"the features and properties of the target were not compared: " + err.Error()}
	} else {
		obstacles, differences := source.Compare(target.Place)
		s.Obstacles, s.Differences = append(s.Obstacles, obstacles...), differences
	}
	s.Obstacles = append(s.Obstacles, p.volumeObstacles(tree.Volumes(), l.parent.Bytes("available"))...)
	for _, text := range p.Served.Objections(ctx, m.Nodes) {
		s.Obstacles = append(s.Obstacles, withClaims(text, volumes))
	}
	return s, ctx.Err()
}

func hasPublicationIDs(r *record.Volume) bool {
	return slices.ContainsFunc(r.NetworkNodes(), func(node string) bool { return r.Publications[node].ID > 0 })
}

func (p *Pool) volumeObstacles(volumes manifest.Tree, availableBytes int64) (list []string) {
	var encrypted []string
	for _, e := range volumes {
		// A snapshot takes over the data that the reservation has covered so far (dsl_dataset_snapshot_reserve_space).
		if needed := min(e.Bytes("written"), e.Bytes("refreservation")); needed > availableBytes {
			list = append(list, fmt.Sprintf("the thick volume %s needs %s for a snapshot: free up space", e.Path, volume.Size(needed).Rounded()))
		} else {
			availableBytes -= needed
		}
		if e.Encryption() != "" {
			encrypted = append(encrypted, e.Path)
		}
		if r, isVolume := p.ReadChild(e.Dataset); isVolume && r.Params.Ephemeral {
			list = append(list, fmt.Sprintf("the ephemeral volume %s needs this host: stop its pod %s", e.Path, record.ReadOwner(e.Dataset)))
		}
	}
	if err := p.cfg.ZFS.CheckEncryptedStreams(); err != nil && len(encrypted) > 0 {
		list = append(list, fmt.Sprintf("cannot send the encrypted volumes %s: %v", volume.ShortList(encrypted), err))
	}
	return list
}

func leftBehind(tree manifest.Tree) (list []string) {
	foreign := 0
	for _, e := range tree {
		if !e.IsVolume() && !e.IsContainer() && !manifest.IsScratch(e.Path) {
			list = append(list, "the dataset "+e.Name+", which is not a volume")
		}
		for _, s := range e.Snapshots {
			if e.IsVolume() && record.IsForeignSnapshot(s) {
				foreign++
			}
		}
	}
	if foreign > 0 {
		list = append(list, fmt.Sprintf("the snapshots of other tools (%d)", foreign))
	}
	return list
}

var volumeIDPattern = regexp.MustCompile(`[a-z0-9_-]+/[A-Za-z0-9_.-]+`)

// withClaims adds the claim to each volume ID in a text. The messages of nodes contain only the IDs.
func withClaims(text string, volumes []*record.Volume) string {
	return volumeIDPattern.ReplaceAllStringFunc(text, func(id string) string {
		for _, r := range volumes {
			if r.ID.String() == id && record.ReadOwner(r.Dataset) != (volume.Owner{}) {
				return fmt.Sprintf("%s (%s)", id, record.ReadOwner(r.Dataset))
			}
		}
		return id
	})
}
