package mount

import (
	"context"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/linux/mount/diskio"
)

// read samples regions of the device, in order, using one child process.
func (f *Filesystems) read(ctx context.Context, device string, mode diskio.Mode, list ...diskio.Region) (*diskio.Sample, error) {
	sample, err := f.runDiskio(ctx, device, diskio.ReadArgs(device, mode, list...))
	if err != nil {
		return nil, err
	}
	return sample, checkComplete(device, sample, list)
}

// peek samples the header of the device. If the header contains only zeros, the same child process
// also samples the other regions.
func (f *Filesystems) peek(ctx context.Context, device string, mode diskio.Mode, header diskio.Region, others []diskio.Region) (sample *diskio.Sample, onlyHeader bool, err error) {
	list := append([]diskio.Region{header}, others...)
	if sample, err = f.runDiskio(ctx, device, diskio.PeekArgs(device, mode, list...)); err != nil {
		return nil, false, err
	}
	if sample.NonZero && sample.Bytes == header.Length {
		return sample, true, nil
	}
	return sample, false, checkComplete(device, sample, list)
}

func (f *Filesystems) runDiskio(ctx context.Context, device string, args []string) (*diskio.Sample, error) {
	out, err := f.run.Run(ctx, run.Cmd{Tool: diskio.Tool, Path: f.diskio, Args: args})
	if isContextError(err) {
		return nil, err
	}
	var sample *diskio.Sample
	if err == nil {
		sample, err = diskio.ParseSample(out)
	}
	if err != nil {
		return nil, fault.New(fault.Unavailable, "cannot read %s to identify its content: %w", device, err)
	}
	return sample, nil
}

// checkComplete returns an error unless the sample covers all regions.
func checkComplete(device string, sample *diskio.Sample, list []diskio.Region) error {
	var want int64
	for _, r := range list {
		want += r.Length
	}
	if sample.Bytes != want {
		return fault.New(fault.Unavailable, "cannot identify the content of %s: only %d of %d bytes could be read", device, sample.Bytes, want)
	}
	return nil
}
