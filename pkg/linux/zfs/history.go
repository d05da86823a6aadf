package zfs

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// HistoryProperties lists the properties that History reads. Dataset.Type does not work on the
// results, because each of them has an entry for volsize.
var HistoryProperties = []string{
	"createtxg", "guid", "creation", "used", "referenced", "logicalreferenced", "volsize", "clones", "userrefs",
	volume.PropName, volume.PropOwner, volume.PropGroup, volume.PropSnapshot, volume.PropVolume, volume.PropSavepoints,
}

// History lists a dataset and its descendants with all their snapshots and bookmarks, in the order
// of their creation. A bookmark has the age of its snapshot. History runs one command, and returns
// ErrNotExist if the dataset does not exist.
func (c *Client) History(ctx context.Context, dataset string) ([]Dataset, error) {
	list, err := c.get(ctx, query{names: []string{dataset}, scope: []string{"-r", "-t", "all"}, properties: strings.Join(HistoryProperties, ",")})
	SortByCreation(list)
	return list, err
}

// TimelineProperties lists the properties that Timeline reads.
var TimelineProperties = []string{"createtxg", "written", "logicalreferenced", "used", "usedbysnapshots", "available", "refreservation", "usedbyrefreservation", "defer_destroy", volume.PropPolicy, volume.PropSavepoints}

// Timeline lists a filesystem, its children and their snapshots, in the order of their creation. It can
// include grandchildren. Timeline runs one command, and returns ErrNotExist if parent does not exist.
func (c *Client) Timeline(ctx context.Context, parent string) ([]Dataset, error) {
	list, err := c.get(ctx, query{names: []string{parent}, scope: []string{"-d", "2", "-t", "filesystem,volume,snapshot"}, properties: strings.Join(TimelineProperties, ",")})
	SortByCreation(list)
	return list, err
}

// SortByCreation sorts by transaction group. The creation time has only whole seconds, and follows
// the clock when that is set back.
func SortByCreation(list []Dataset) {
	slices.SortFunc(list, func(a, b Dataset) int {
		return cmp.Or(cmp.Compare(a.Bytes("createtxg"), b.Bytes("createtxg")), cmp.Compare(a.Name, b.Name))
	})
}
