package adopt

import (
	"context"
	"path/filepath"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/zfs/zvoldev"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// datasetName converts user input into a dataset name. The input can be a dataset name,
// optionally with a trailing slash, or a device path in /dev/zvol. Any other path is
// rejected as ambiguous, because several datasets can have the same mountpoint.
func (ad *Adopter) datasetName(ctx context.Context, typed string) (string, error) {
	if zvol, ok := zvoldev.DatasetOf(typed); ok {
		typed = zvol
	}
	if !strings.HasPrefix(typed, "/") && !strings.HasPrefix(typed, ".") {
		return strings.TrimRight(typed, "/"), nil
	}
	mounts, err := ad.cfg.Host.Mounts(ctx)
	if err != nil {
		return "", err
	}
	const problem = "%q is a path, not a dataset name: "
	for dataset, dir := range mounts {
		if dir == filepath.Clean(typed) {
			return "", fault.New(fault.Invalid, problem+"give %q instead, which is the dataset mounted at that path", volume.Printable(typed), dataset)
		}
	}
	return "", fault.New(fault.Invalid, problem+"give the name that `zfs list` shows, without a leading slash, such as tank/data", volume.Printable(typed))
}
