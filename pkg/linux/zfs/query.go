package zfs

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strings"
)

// framedBatch is the number of properties that getFramed reads per command. All property
// names are passed in one argument, which Linux limits to 128 KiB. A batch always fits,
// because a name has at most 255 bytes.
const framedBatch = 256

// query describes one `zfs get`.
type query struct {
	// names are the datasets to start from. An empty list selects all pools.
	names []string
	// scope contains the `zfs get` options that select the recursion depth and the dataset
	// types.
	scope []string
	// properties is "all" or a comma-separated list.
	properties string
	// If own is true, only local and received properties are returned.
	own bool
}

// get returns the exact values and sources of the queried properties. It runs one
// command unless a value contains a tab or a newline.
func (c *Client) get(ctx context.Context, q query) ([]Dataset, error) {
	out, err := c.runQuery(ctx, q, checkedColumns)
	if err != nil {
		return nil, err
	}
	if list, ok := parseChecked(out); ok {
		return list, nil
	}
	return c.getFramed(ctx, q)
}

// getFramed reads properties whose values can contain tabs and newlines. It cannot use JSON
// output, which requires OpenZFS 2.3.
//
// A first command lists the property names. Further commands read the values and request a
// randomly named dummy property before each real property. The dummy lines separate the
// records, like a MIME boundary.
func (c *Client) getFramed(ctx context.Context, q query) ([]Dataset, error) {
	out, err := c.runQuery(ctx, q, keyColumns)
	if err != nil {
		return nil, err
	}
	keys, err := parseKeys(out)
	if err != nil {
		return nil, err
	}
	properties, counts := map[string]bool{}, map[string]int{}
	for k := range keys {
		properties[k.property] = true
		counts[k.dataset]++
	}
	q.own = false // Filtering by source would hide the separator lines.
	b := builder{index: map[string]int{}}
	for batch := range slices.Chunk(slices.Sorted(maps.Keys(properties)), framedBatch) {
		separator := "tarn:" + strings.ToLower(rand.Text())
		q.properties = separator + "," + strings.Join(batch, ","+separator+",")
		if out, err = c.runQuery(ctx, q, framedColumns); err != nil {
			return nil, err
		}
		if err := parseFramed(out, separator, keys, &b); err != nil {
			return nil, err
		}
	}
	// Drop datasets for which some properties are missing. Such a dataset was destroyed or
	// renamed between two batches.
	return slices.DeleteFunc(b.list, func(d Dataset) bool { return len(d.properties) < counts[d.Name] }), nil
}

// runQuery runs `zfs get` with the given columns. An error gets a cause such as ErrNotExist
// only if it is about the first dataset in q.names.
func (c *Client) runQuery(ctx context.Context, q query, columns string) (string, error) {
	args := append([]string{"get", "-Hp", "-o", columns}, q.scope...)
	if q.own {
		args = append(args, "-s", "local,received")
	}
	name := ""
	if len(q.names) > 0 {
		name = q.names[0]
	}
	return c.zfs(ctx, slices.Concat(args, []string{q.properties}, q.names), name)
}
