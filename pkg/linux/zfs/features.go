package zfs

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/run"
)

// PoolProperties returns all properties of a dataset's pool, including its features. It omits unset properties.
func (c *Client) PoolProperties(ctx context.Context, dataset string) (map[string]string, error) {
	out, err := c.run.Run(ctx, run.Cmd{Tool: "zpool", Args: []string{"get", "-H", "-p", "-o", "property,value", "all", PoolOf(dataset)}})
	properties := map[string]string{}
	for line := range strings.SplitSeq(string(out), "\n") {
		if name, value, ok := strings.Cut(line, "\t"); ok && value != "-" {
			properties[name] = value
		}
	}
	return properties, err
}

// streamFeatures has the bit of each pool feature that a stream can need (DMU_BACKUP_FEATURE_* in
// include/sys/zfs_ioctl.h, and recv_begin_check_feature_flags_impl).
var streamFeatures = map[string]int{
	"lz4_compress": 17, "large_blocks": 19, "large_dnode": 23, "encryption": 24, "zstd_compress": 25, "longname": 28, "large_microzap": 29,
}

// StreamFeatures returns the pool features that the receiver of a stream can need.
func StreamFeatures() []string { return slices.Sorted(maps.Keys(streamFeatures)) }

// featuresOf decodes the field drr_versioninfo of a stream.
func featuresOf(version uint64) []string {
	const firstBit = 2
	return slices.DeleteFunc(StreamFeatures(), func(name string) bool { return version>>(firstBit+streamFeatures[name])&1 == 0 })
}
