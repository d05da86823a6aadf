package ha

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"
)

// changingHost has one word for each reading, and repeats the last. An "i" means that the pool is
// imported. Each "P" or "S" is the role of a volume.
type changingHost []string

func (h *changingHost) Open(name string) (fs.File, error) {
	roles, isImported := strings.CutPrefix((*h)[0], "i")
	if len(*h) > 1 {
		*h = (*h)[1:]
	}
	files, text := fstest.MapFS{}, "version: 8.4.11\n"
	if isImported {
		files["proc/spl/kstat/zfs/tank/state"] = &fstest.MapFile{}
	}
	for minor, letter := range roles {
		role := map[rune]string{'P': "Primary", 'S': "Secondary"}[letter]
		text += fmt.Sprintf(" %d: cs:Connected ro:%s/Secondary ds:UpToDate/UpToDate C r-----\n ns:0 oos:0\n", minor, role)
		files["proc/drbd"] = &fstest.MapFile{Data: []byte(text)}
	}
	return files.Open(name)
}

func TestCheckImport(t *testing.T) {
	for _, c := range []struct {
		name, readings string
		volumes        int
		want           error
	}{
		{"active", "iPP", 2, nil},
		{"standby", "SS", 2, nil},
		{"shared disks", "i", 0, nil},
		{"no module", "i", 2, ErrBypassed},
		{"secondary", "iSS", 2, ErrBypassed},
		{"one volume is down", "iP", 2, ErrBypassed},
		{"concurrent demotion", "iPP SS", 2, nil},
		{"concurrent restart", "iPP SS iPP", 2, nil},
	} {
		host := changingHost(strings.Fields(c.readings))
		if err := CheckImport(&host, "tank", c.volumes); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}
