package apply

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
)

// Create creates the missing objects of the planned claims, and writes a line for each object.
// It creates nothing if a manifest is invalid, but continues after a claim that fails.
func (p *Plan) Create(ctx context.Context, manifests []byte, out io.Writer) error {
	pairs, err := parse(manifests, p.Driver)
	if err == nil && len(pairs) == 0 {
		return errors.New("cannot create a claim: the pod has printed no manifest")
	}
	p.hasListed = false
	for _, objects := range pairs {
		err = errors.Join(err, p.createPair(ctx, objects, out))
	}
	return err
}

func (p *Plan) createPair(ctx context.Context, o pair, out io.Writer) error {
	name := o.volume.reservedFor()
	at := slices.IndexFunc(p.wishes, func(w Wish) bool { return w.Claim == name })
	if at < 0 || o.claim == nil {
		return fmt.Errorf("volume %s has the unexpected claim %q: repeat the command without --apply to see its manifest", o.volume.Spec.CSI.Handle, name)
	}
	claim, claimErr := kubectl.Get[kubectl.Claim](ctx, p.Client, name.Namespace, name.Claim)
	pv, err := kubectl.Get[kubectl.Volume](ctx, p.Client, "", o.volume.Metadata.Name)
	if err := errors.Join(claimErr, err); err != nil {
		return err
	}
	class := cmp.Or(o.volume.Spec.Class, p.wishes[at].class)
	awaitsVolume := p.OnlyVolumes && isWaiting(claim)
	if claim != nil {
		hasVolume := !claim.IsDeleted() && claim.Spec.VolumeName == o.volume.Metadata.Name
		if !hasVolume && !awaitsVolume {
			return fmt.Errorf("volume %s has no claim: %w", o.volume.Spec.CSI.Handle, takenError(name))
		}
		class = claim.Spec.StorageClassName
	}
	if pv != nil {
		if pv.Spec.CSI.Driver != p.Driver || pv.Spec.CSI.VolumeHandle != o.volume.Spec.CSI.Handle {
			return fmt.Errorf("the PersistentVolume %s belongs to another volume: name another claim with --as", pv.Name)
		}
		if pv.IsDeleted() || !pv.IsReservedFor(*cmp.Or(claim, &kubectl.Claim{Meta: kubectl.Meta{Namespace: name.Namespace, Name: name.Claim}})) {
			return fmt.Errorf("the PersistentVolume %s is not free for claim %s: if it is Released and has the policy Retain, delete it and repeat the command", pv.Name, name)
		}
		class = pv.Spec.StorageClassName
	}
	o.volume.Spec.Class, o.claim.Spec.Class = class, class
	origin := map[string]string{originAnnotation: p.wishes[at].Origin}
	if p.OnlyVolumes {
		maps.Copy(origin, o.volume.Metadata.Annotations)
		o.volume.Metadata.Annotations = origin
	}
	if awaitsVolume {
		return p.createVolume(ctx, o.volume, claim, pv != nil, out)
	}
	if err := p.createObject(ctx, o.volume, pv != nil, out); err != nil || p.OnlyVolumes {
		return err
	}
	o.claim.Metadata.Annotations = origin
	return p.createObject(ctx, o.claim, claim != nil, out)
}

func (p *Plan) createObject(ctx context.Context, m *manifest, exists bool, out io.Writer) error {
	name, result := strings.ToLower(m.Kind)+"/"+m.Metadata.Name, "unchanged"
	if !exists {
		text, err := yaml.Marshal(m)
		if err != nil {
			return err
		}
		if _, err := p.Client.Output(ctx, bytes.NewReader(text), "create", "--field-manager="+kubectl.FieldManager, "--filename=-"); err != nil {
			return fmt.Errorf("cannot create %s: %w\nthe volume is ready, so repeat the command to finish", name, err)
		}
		result = "created"
	}
	_, err := fmt.Fprintln(out, name, result)
	return err
}
