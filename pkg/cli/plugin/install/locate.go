package install

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/plugin/kubectl"
	"github.com/tarn-csi/tarn/pkg/cli/podexec"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// listTimeout keeps a hung pool from blocking the search.
const listTimeout = time.Minute

// ErrNoPod means that the command must run on a storage host.
var ErrNoPod = errors.New("no pod can run this command")

// Search describes the controller that a command needs.
type Search struct {
	Volumes []string
	// InTrash looks for deleted volumes.
	InTrash bool
}

type listedVolume struct {
	ID, UUID, Dataset string
	Owner             volume.Owner
}

// How well a controller fits a search.
const (
	fitsNot = iota
	hasPools
	hasAnyVolume
	hasNamedVolume
)

// Locate returns the controller that has the volumes, or else the only one that has a pool. It refuses a tie.
// An installation with a router needs no search.
func (in *Installation) Locate(ctx context.Context, c *kubectl.Client, s Search, warn func(string)) (*Target, error) {
	switch {
	case len(in.Controllers) == 0:
		return nil, ErrNoPod
	case len(in.Controllers) == 1:
		return Connect(ctx, c, in.Controllers...)
	}
	best, byFit := fitsNot, map[int][]*Target{}
	var nodes []string
	for _, p := range in.Controllers {
		nodes = append(nodes, p.Spec.NodeName)
		t, fit, err := s.examine(ctx, c, p)
		switch {
		case kubectl.IsForbidden(err), ctx.Err() != nil:
			return nil, errors.Join(err, ctx.Err())
		case err != nil:
			warn(err.Error())
		default:
			best, byFit[fit] = max(best, fit), append(byFit[fit], t)
		}
	}
	if best == fitsNot || len(byFit[best]) > 1 {
		return nil, fmt.Errorf("cannot choose a storage host: pass --controller with one of %s", strings.Join(nodes, ", "))
	}
	t := byFit[best][0]
	if best < hasNamedVolume {
		warn("this command covers only the storage host " + t.Pod.Spec.NodeName)
	}
	return t, nil
}

func (s Search) examine(ctx context.Context, c *kubectl.Client, p kubectl.Pod) (*Target, int, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	t, err := Connect(ctx, c, p)
	if err != nil {
		return nil, fitsNot, err
	}
	args := []string{"volumes", "--json"}
	if s.InTrash {
		args = []string{"trash", "list", "--json"}
	}
	var out bytes.Buffer
	var list []listedVolume
	// A host without the pool is expected to print an error, and its exit status is enough.
	status, err := t.Run(ctx, args, podexec.Streams{Out: &out, Err: io.Discard})
	if err == nil && out.Len() > 0 {
		err = json.Unmarshal(out.Bytes(), &list)
	}
	switch {
	case err != nil:
		return nil, fitsNot, fmt.Errorf("cannot list the volumes of pod %s: %w", p.Name, err)
	case slices.ContainsFunc(list, s.matches):
		return t, hasNamedVolume, nil
	case len(list) > 0:
		return t, hasAnyVolume, nil
	case status == 0:
		return t, hasPools, nil
	}
	return t, fitsNot, nil
}

func (s Search) matches(v listedVolume) bool {
	names := []string{v.ID, path.Base(v.ID), v.UUID, v.Dataset, v.Owner.Volume, v.Owner.String()}
	return slices.ContainsFunc(s.Volumes, func(name string) bool { return slices.Contains(names, name) })
}
