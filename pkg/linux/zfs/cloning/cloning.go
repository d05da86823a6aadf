// Package cloning detects an OpenZFS whose block cloning can return wrong data, and turns that off for the host.
//
// Tarn cannot turn the cloning off only for its own volumes. cp(1) on a node sends CLONE or COPY of NFS 4.2, and the server
// passes both to the filesystem whatever the export's options (nfsd4_clone_file_range and nfsd_copy_file_range in
// fs/nfsd/vfs.c). A local pod needs no server. ZFS then checks only a parameter of its module and a feature of the pool,
// which cannot be disabled (zpl_clone_file_range_impl in zpl_file_range.c).
package cloning

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Subject names the risk in `tarn check` and among the problems.
const Subject = "block cloning"

// Feature is the property of a ZFS pool that allows block cloning; see zpool-features(7).
const Feature = "feature@block_cloning"

// Disabled is the value of Feature in a pool that cannot clone blocks.
const Disabled = "disabled"

const parameter = "sys/module/zfs/parameters/zfs_bclone_enabled"

// Risk describes the fault. It is zero on a safe host.
type Risk struct {
	Message, Advice string
	// SparedPools has the names of Tarn's pools that are known to lack the Feature. Assess leaves it empty.
	SparedPools []string
}

// Exists reports whether the host misreads clones in a pool that has the Feature.
func (r Risk) Exists() bool { return r.Message != "" }

// Assess reads the state of the ZFS module below a root directory. A host without the module is safe.
func Assess(root fs.FS) Risk {
	content, err := fs.ReadFile(root, "sys/module/zfs/version")
	version, _, _ := strings.Cut(strings.TrimSpace(string(content)), "-")
	if err != nil || !misreadsClones(version) {
		return Risk{}
	}
	// Version 2.2.0 lacks the parameter, and always clones.
	enabled, err := fs.ReadFile(root, parameter)
	if strings.TrimSpace(string(enabled)) == "0" {
		return Risk{}
	}
	r := Risk{
		Message: fmt.Sprintf("in a pool with block cloning, OpenZFS %s can return wrong data for a file that a pod has just copied", version),
		Advice:  "install OpenZFS 2.3.9, 2.4.4 or later",
	}
	if err == nil {
		r.Advice += ", or run Tarn without the setting allowUnsafeCloning, so that it sets zfs_bclone_enabled=0"
	}
	return r
}

// TurnOff ends the Risk of the host below a root directory until its ZFS module is loaded again, and reports whether it
// has changed anything. Existing clones keep their data.
func TurnOff(root string) (hasChanged bool, _ error) {
	if !Assess(os.DirFS(root)).Exists() {
		return false, nil
	}
	f, err := os.OpenFile(filepath.Join(root, parameter), os.O_WRONLY, 0)
	if errors.Is(err, fs.ErrNotExist) { // the Risk remains
		return false, nil
	}
	if err == nil {
		_, err = f.WriteString("0")
		err = errors.Join(err, f.Close())
	}
	return err == nil, err
}

// misreadsClones reports whether a version returns zeros for blocks that were cloned after a truncation
// (openzfs/zfs#18421). The fix in 2.3.7 and 2.4.2 caused the reverse fault (openzfs/zfs#18724). No 2.2 has either fix.
func misreadsClones(version string) bool {
	v := make([]int, 3)
	_, err := fmt.Sscanf(version, "%d.%d.%d", &v[0], &v[1], &v[2])
	isBetween := func(first, fixed []int) bool { return slices.Compare(v, first) >= 0 && slices.Compare(v, fixed) < 0 }
	return err == nil && (isBetween([]int{2, 2, 0}, []int{2, 3, 9}) || isBetween([]int{2, 4, 0}, []int{2, 4, 4}))
}
