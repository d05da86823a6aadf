package zfs

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

// ModuleVersion returns the version of the loaded module, such as 2.3.2-1. Without the module, the error is fs.ErrNotExist.
func ModuleVersion() (string, error) {
	version, err := os.ReadFile("/sys/module/zfs/version")
	return strings.TrimSpace(string(version)), err
}

// SnapdirDisabled is the value of snapdir that removes the directory .zfs.
const SnapdirDisabled = "disabled"

// CanDisableSnapdir reports whether the loaded module knows SnapdirDisabled.
func CanDisableSnapdir() (bool, error) {
	version, err := ModuleVersion()
	if err != nil {
		return false, err
	}
	v := make([]int, 2)
	_, err = fmt.Sscanf(version, "%d.%d", &v[0], &v[1])
	return slices.Compare(v, []int{2, 3}) >= 0, err
}
