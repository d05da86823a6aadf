package record

import (
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// EarlierImports returns the imports of other hosts that a parent dataset has recorded, and whether
// it has also recorded the given import.
func EarlierImports(parent zfs.Dataset, host, id string) (earlier []string, isRecorded bool) {
	value, _ := parent.Local(volume.PropImports)
	for name := range strings.FieldsSeq(value) {
		if name == directory.ImportName(host, id) {
			return earlier, true
		}
		if !strings.HasPrefix(name, directory.ImportName(host, "")) {
			earlier = append(earlier, name)
		}
	}
	return earlier, false
}

// ImportsSetting returns the property that records an import after the result of EarlierImports.
func ImportsSetting(earlier []string, host, id string) zfs.Setting {
	return zfs.Setting{Name: volume.PropImports, Value: strings.Join(append(slices.Clip(earlier), directory.ImportName(host, id)), " ")}
}
