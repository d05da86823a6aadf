package zfs

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// InventoryProperties lists the properties that Inventory reads. Dataset.Type does not work
// on the results, because it depends on volsize, which is not in this list. Callers must
// read the "type" property instead.
var InventoryProperties = []string{
	"type", "used", "usedbydataset", "usedbysnapshots", "usedbyrefreservation", "keystatus", "creation", "clones", "userrefs", "defer_destroy",
	volume.PropName, volume.PropUUID, volume.PropDeleted, volume.PropGeneration, volume.PropSavepoints,
}

// Inventory recursively lists all datasets and snapshots below parent, even if Tarn did not
// create them. A single command reads their InventoryProperties, including inherited and
// default values. Inventory returns ErrNoParent if parent does not exist.
func (c *Client) Inventory(ctx context.Context, parent string) ([]Dataset, error) {
	list, err := c.get(ctx, query{
		names: []string{parent}, scope: []string{"-r", "-t", "filesystem,volume,snapshot"}, properties: strings.Join(InventoryProperties, ","),
	})
	if errors.Is(err, ErrNotExist) {
		err = withCause(err, ErrNoParent)
	}
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(filterBelow(list, parent), func(d Dataset) bool { return d.Name == parent }), nil
}

// FindByProperty searches all imported pools for filesystems and zvols on which the property
// is set. It runs one command and returns the dataset names keyed by property value.
func (c *Client) FindByProperty(ctx context.Context, property string) (map[string]string, error) {
	list, err := c.get(ctx, query{scope: []string{"-t", "filesystem,volume"}, properties: property, own: true})
	if err != nil {
		return nil, err
	}
	byValue := map[string]string{}
	for _, d := range list {
		if value, ok := d.Own(property); ok {
			byValue[value] = d.Name
		}
	}
	return byValue, nil
}
