package zfs

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// ScanChildren is like Children, but returns only the properties of Dataset.Brief. It also
// passes each child to found. After UseModule, ScanChildren normally starts no process and
// calls found as soon as it has read a child. If that listing fails later, ScanChildren runs
// zfs(8), so found can receive a child twice.
func (c *Client) ScanChildren(ctx context.Context, parent string, found func(Dataset)) ([]Dataset, error) {
	var list []Dataset
	done, err := c.viaModule(ctx, "list", func() bool {
		complete := true
		err := c.module.children(ctx, parent, func(name string, properties nvlist) {
			d, ok := convertProperties(name, properties)
			if !ok || d.needsAltroot() {
				complete = false
				return
			}
			maps.DeleteFunc(d.properties, func(_ string, p Property) bool { return !p.isOwn() })
			if len(d.properties) > 0 {
				list = append(list, d)
				found(d)
			}
		})
		return complete && err == nil
	})
	if done || err != nil {
		slices.SortFunc(list, func(a, b Dataset) int { return strings.Compare(a.Name, b.Name) })
		return list, err
	}
	list, err = c.Children(ctx, parent)
	for i, d := range list {
		list[i] = d.Brief()
		found(list[i])
	}
	return list, err
}
