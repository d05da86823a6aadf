package zfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Get reads all properties of one dataset or snapshot. If the dataset is missing but its
// parent exists, Get returns ErrNotExist. If the parent is missing as well, Get returns
// ErrNoParent, because the dataset might still exist in a pool that is not imported.
func (c *Client) Get(ctx context.Context, name string) (Dataset, error) {
	list, err := c.getNamed(ctx, name)
	if err != nil {
		return Dataset{}, err
	}
	return list[0], nil
}

// getNamed reads the given datasets and returns them in argument order. If the first dataset
// is missing, it returns ErrNotExist or ErrNoParent, as Get does.
func (c *Client) getNamed(ctx context.Context, name string, further ...string) ([]Dataset, error) {
	names := append([]string{name}, further...)
	list, err := c.get(ctx, query{names: names, properties: "all"})
	if errors.Is(err, ErrNotExist) && parent(name) != "" {
		_, parentErr := c.zfs(ctx, []string{"list", "-H", "-o", "name", parent(name)}, parent(name))
		if errors.Is(parentErr, ErrNotExist) {
			return nil, withCause(parentErr, ErrNoParent)
		}
		if parentErr != nil {
			return nil, parentErr
		}
	}
	if err != nil {
		return nil, err
	}
	// Restore the requested order, because zfs(8) can print the datasets in a different order.
	slices.SortFunc(list, func(a, b Dataset) int { return slices.Index(names, a.Name) - slices.Index(names, b.Name) })
	if !slices.EqualFunc(list, names, func(d Dataset, name string) bool { return d.Name == name }) {
		return nil, fmt.Errorf("zfs get %s: the output lists %d datasets, which differ from the requested datasets", strings.Join(names, " "), len(list))
	}
	return list, nil
}

// Children uses a single command to list the filesystems and zvols directly below parent. It
// reads only local and received properties, so the results do not include used or available
// space. A dataset is omitted if it has no local or received property. Children returns
// ErrNoParent if parent does not exist.
func (c *Client) Children(ctx context.Context, parent string) ([]Dataset, error) {
	list, err := c.listOwn(ctx, parent, "-d", "1", "-t", "filesystem,volume")
	if err != nil {
		return nil, err
	}
	children := list[:0]
	for _, d := range list {
		if d.Name != parent {
			children = append(children, d)
		}
	}
	return children, nil
}

// listOwn reads the local and received properties of parent and the datasets below it.
func (c *Client) listOwn(ctx context.Context, parent string, scope ...string) ([]Dataset, error) {
	list, err := c.get(ctx, query{names: []string{parent}, scope: scope, properties: "all", own: true})
	if errors.Is(err, ErrNotExist) {
		err = withCause(err, ErrNoParent)
	}
	return list, err
}

// Available returns the free bytes of a dataset, allowing for the quotas and reservations of
// its ancestors. It returns ErrNoParent if the dataset does not exist.
func (c *Client) Available(ctx context.Context, name string) (int64, error) {
	out, err := c.zfs(ctx, []string{"list", "-Hp", "-o", "available", name}, name)
	if errors.Is(err, ErrNotExist) {
		err = withCause(err, ErrNoParent)
	}
	if err != nil {
		return 0, err
	}
	bytes, err := strconv.ParseUint(strings.TrimSpace(out), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("cannot read the available space of %s: %w", name, err)
	}
	return int64(min(bytes, 1<<63-1)), nil
}

// Freeing returns the bytes that the dataset's zpool has yet to free. `zfs destroy` returns before
// the space is available (async_destroy in zpool-features(7)).
func (c *Client) Freeing(ctx context.Context, dataset string) (int64, error) {
	value, err := c.PoolProperty(ctx, dataset, "freeing")
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(value, 10, 64)
}

// ZvolReservation returns the space that Create would reserve for the thick zvol s. It runs a
// dry run of `zfs create`, because the reservation depends on the layout of raidz devices.
func (c *Client) ZvolReservation(ctx context.Context, s Spec) (int64, error) {
	args := []string{"create", "-nP", "-V", strconv.FormatInt(s.VolumeBytes, 10)}
	for _, p := range s.Properties {
		args = append(args, "-o", p.Name+"="+p.Value)
	}
	out, err := c.zfs(ctx, append(args, s.Name), s.Name)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(out) {
		if value, ok := strings.CutPrefix(line, "property\trefreservation\t"); ok {
			return strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		}
	}
	return 0, fmt.Errorf("zfs create: the dry run shows no reservation: %.100q", out)
}

// parent returns name without its last component: "tank/a" for both "tank/a/b" and
// "tank/a@snap". It returns "" for a pool name.
func parent(name string) string {
	if i := strings.LastIndexAny(name, "/@"); i >= 0 {
		return name[:i]
	}
	return ""
}
