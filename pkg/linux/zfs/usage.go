package zfs

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

var (
	usageNumbers = []string{"objsetid", "creation", "used", "usedbysnapshots"}
	usageTexts   = []string{volume.PropName, volume.PropUUID, volume.PropProtocol, volume.PropOwner}
)

// ChildrenUsage lists the filesystems and zvols directly below parent. It reads only objsetid,
// creation, used, usedbysnapshots, and the name, UUID, protocol and owner of a volume. It runs one
// command, and after UseModule normally none. It returns ErrNoParent if parent does not exist.
func (c *Client) ChildrenUsage(ctx context.Context, parent string) ([]Dataset, error) {
	var list []Dataset
	done, err := c.viaModule(ctx, "list", func() bool {
		complete := true
		err := c.module.children(ctx, parent, func(name string, properties nvlist) {
			d, ok := convertUsage(name, properties)
			list, complete = append(list, d), complete && ok
		})
		return complete && err == nil
	})
	if done || err != nil {
		return list, err
	}
	list, err = c.get(ctx, query{
		names: []string{parent}, scope: []string{"-d", "1", "-t", "filesystem,volume"}, properties: strings.Join(slices.Concat(usageNumbers, usageTexts), ","),
	})
	if errors.Is(err, ErrNotExist) {
		err = withCause(err, ErrNoParent)
	}
	return slices.DeleteFunc(list, func(d Dataset) bool { return d.Name == parent }), err
}

// convertUsage converts a response of the module. It returns false if a number is missing.
func convertUsage(dataset string, list nvlist) (Dataset, bool) {
	d := Dataset{Name: dataset, properties: map[string]Property{}}
	for _, name := range slices.Concat(usageNumbers, usageTexts) {
		value, p := list.property(dataset, name)
		var found bool
		if p.Value, found = (nativeProperty{}).format(value); found {
			d.properties[name] = p
		} else if slices.Contains(usageNumbers, name) {
			return Dataset{}, false
		}
	}
	return d, true
}
