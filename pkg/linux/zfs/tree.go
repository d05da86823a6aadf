package zfs

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// treeProperties are the properties that Tree reads whatever their source.
const treeProperties = "guid,createtxg,written,used,usedbysnapshots,referenced,origin,clones,userrefs,defer_destroy,encryptionroot,keystatus," + resumeToken + "," + volume.PropUUID

// Descendants is like Children, but lists the filesystems and zvols at any depth.
func (c *Client) Descendants(ctx context.Context, parent string) ([]Dataset, error) {
	list, err := c.listOwn(ctx, parent, "-r", "-t", "filesystem,volume")
	return slices.DeleteFunc(list, func(d Dataset) bool { return d.Name == parent }), err
}

// Tree lists all datasets, snapshots and bookmarks below parent, oldest first. Each has its own properties and those
// that describe its streams. Tree runs two commands, and omits a volume that is renamed between them.
func (c *Client) Tree(ctx context.Context, parent string) ([]Dataset, error) {
	list, err := c.get(ctx, query{names: []string{parent}, scope: []string{"-r", "-t", "all"}, properties: treeProperties})
	if err != nil {
		return nil, err
	}
	second, err := c.listOwn(ctx, parent, "-r", "-t", "filesystem,volume,snapshot")
	if err != nil {
		return nil, err
	}
	own := map[string]Dataset{}
	for _, d := range second {
		own[d.Name] = d
	}
	list = slices.DeleteFunc(filterBelow(list, parent), func(d Dataset) bool {
		before, _ := d.Own(volume.PropUUID)
		after, _ := own[d.Name].Own(volume.PropUUID)
		return d.Name == parent || strings.HasPrefix(d.Name, parent+"#") || before != after
	})
	for _, d := range list {
		maps.Copy(d.properties, own[d.Name].properties)
	}
	SortByCreation(list)
	return list, nil
}

// CutBookmark splits the full name of a bookmark.
func CutBookmark(full string) (dataset, name string, isBookmark bool) { return strings.Cut(full, "#") }

// ResumeToken returns the token of an interrupted receive, or "".
func (d Dataset) ResumeToken() string {
	token, _ := d.Value(resumeToken)
	return token
}
