package pool

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// FindVolume returns the ID of the live volume to which a command's argument refers; see RefersTo.
// The ID of an existing volume takes precedence over a claim with the same spelling.
func (s *Set) FindVolume(ctx context.Context, argument string) (string, error) {
	pools := s.Names()
	if id, err := s.ParseVolumeID(argument); err == nil {
		pools = append([]string{id.Pool}, pools...)
	}
	matches := map[string]bool{}
	var unreadable error
	for _, name := range pools {
		records, err := op.Get(ctx, s.Read("list", name), func(ctx context.Context) ([]*record.Volume, error) { return s.pools[name].ListVolumes(ctx) })
		if err != nil {
			if strings.HasPrefix(argument, name+"/") {
				return "", err
			}
			unreadable = errors.Join(unreadable, err)
			continue
		}
		for _, r := range records {
			if r.ID.String() == argument {
				return argument, nil
			}
			if record.RefersTo(argument, r.ID.String(), r.UUID, r.Dataset.Name, record.ReadOwner(r.Dataset)) {
				matches[r.ID.String()] = true
			}
		}
	}
	return OnlyMatch(argument, slices.Sorted(maps.Keys(matches)),
		cmp.Or(unreadable, fault.New(fault.NotFound, "volume %s does not exist: use a volume from `tarn volumes`", volume.Printable(argument))))
}

// OnlyMatch returns the only element of matches, or notFound if matches is empty.
func OnlyMatch(argument string, matches []string, notFound error) (string, error) {
	switch len(matches) {
	case 0:
		return "", notFound
	case 1:
		return matches[0], nil
	}
	return "", fault.New(fault.Invalid, "%q matches several volumes: use one of %s", argument, strings.Join(matches, ", "))
}
