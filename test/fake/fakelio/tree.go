package fakelio

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

// Tree lists the items below dir, one per line, without statistics. It includes the value of
// each attribute that the attribute function selects. A missing dir counts as empty.
func Tree(f configfs.FS, dir string, attribute func(path string) bool) ([]string, error) {
	entries, err := f.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var lines []string
	for _, e := range entries {
		p := path.Join(dir, e.Name)
		switch e.Kind {
		case configfs.Link:
			lines = append(lines, fmt.Sprintf("%s -> %s", p, e.Target))
		case configfs.Attribute:
			if !attribute(p) {
				continue
			}
			v, err := f.Read(p)
			if err != nil {
				return nil, err
			}
			lines = append(lines, fmt.Sprintf("%s = %q", p, v))
		case configfs.Directory:
			if strings.Contains(e.Name, "statistics") {
				continue
			}
			below, err := Tree(f, p, attribute)
			if err != nil {
				return nil, err
			}
			lines = append(append(lines, p+"/"), below...)
		}
	}
	slices.Sort(lines)
	return lines, nil
}
