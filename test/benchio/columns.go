package main

import (
	"context"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// The names of the columns. Tarn creates the first two in the same way, so they show the noise.
const (
	tarn      = "tarn"
	control   = "control"
	byDefault = "default"
	// byHand is a dataset or zvol with the defaults of ZFS, mounted without Tarn.
	byHand = "hand"
	// small and large are hand tunings for small and for large transfers.
	small = "small"
	large = "large"
)

// column is a volume with one choice of settings.
type column struct {
	protocol, name string
	// These are the arguments for export_PROTOCOL, attach_PROTOCOL and set_sysfs in steps.sh.
	export, attach, sysfs string
}

const (
	iscsiTarget    = "InitialR2T=No FirstBurstLength=1048576 MaxBurstLength=4194304"
	iscsiInitiator = "node.session.iscsi.FirstBurstLength=1048576 node.session.queue_depth=128"
)

// columns omits NVMe's defaults, which fail large writes on Debian 13. Its hand tunings lack Tarn's
// device-mapper guards, and so show their cost.
var columns = []column{
	{protocol: volume.ISCSI, name: tarn},
	{protocol: volume.ISCSI, name: control},
	{protocol: volume.ISCSI, name: byDefault},
	{volume.ISCSI, small, iscsiTarget, iscsiInitiator, "max_sectors_kb=1024 scheduler=none read_ahead_kb=128"},
	{volume.ISCSI, large, iscsiTarget, iscsiInitiator, "max_sectors_kb=4096 scheduler=mq-deadline read_ahead_kb=4096"},
	{protocol: volume.NVMe, name: tarn},
	{protocol: volume.NVMe, name: control},
	{volume.NVMe, small, "", "", "max_sectors_kb=1024 read_ahead_kb=128"},
	{volume.NVMe, large, "param_inline_data_size=262144", "", "max_sectors_kb=4096 read_ahead_kb=4096"},
	{protocol: volume.NFS, name: tarn},
	{protocol: volume.NFS, name: control},
	{protocol: volume.NFS, name: byDefault},
	{volume.NFS, small, "xattr=sa atime=off recordsize=16K", "", "read_ahead_kb=128"},
	{volume.NFS, large, "xattr=sa atime=off recordsize=1M", "", "read_ahead_kb=4096"},
	{protocol: dataset, name: tarn},
	{protocol: dataset, name: byHand},
	{protocol: zvol, name: tarn},
	{protocol: zvol, name: byHand},
}

// mount creates the column's volume at mountPoint.
func (c column) mount(ctx context.Context, d *driver) (remove func() error, err error) {
	if c.name == tarn || c.name == control {
		v := d.filesystem(c.protocol, c.name)
		return func() error { return inOrder(ctx, v.unmount, v.unstage, v.unpublish, v.destroy) }, inOrder(ctx, v.create, v.publish, v.stage, v.mount)
	}
	for _, s := range [][2]string{{"export_" + c.protocol, c.export}, {"attach_" + c.protocol, c.attach}, {"set_sysfs", c.sysfs}} {
		if err := do(s[0], strings.Fields(s[1])...); err != nil {
			return nil, err
		}
	}
	return func() error { return do("remove", c.protocol) }, nil
}
