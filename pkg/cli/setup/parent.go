package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// containers are the datasets that Tarn creates in each parent, next to the volumes.
var containers = []string{".tombstones", ".incoming"}

// obstacle is the reason why a dataset cannot become a parent. The zero value means that it can.
type obstacle struct {
	// reason completes a sentence that starts with the dataset's name.
	reason string
	// occupied is true if the only problem is data that Tarn did not create.
	occupied bool
	// near is the dataset below which Tarn can offer another parent, or "".
	near string
}

func (o obstacle) describe(dataset string) string {
	return dataset + " " + o.reason + ", and Tarn needs a dataset of its own"
}

// parents examines the datasets that are proposed as a parent.
type parents struct {
	zfs    *zfs.Client
	output func(ctx context.Context, tool string, args ...string) (string, error)
}

// examine returns the obstacle to using a dataset, which need not exist, as a new parent. A
// dataset that the driver has marked is always accepted, because it may hold volumes or their standby.
func (p parents) examine(ctx context.Context, name, driver string) (obstacle, error) {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	d, err := p.zfs.Get(ctx, name)
	if isMissing(err) {
		return p.hiddenFiles(ctx, name)
	}
	if err != nil {
		return obstacle{}, err
	}
	owner, marked := d.Own(volume.PropDriver)
	_, isVolume := d.Own(volume.PropName)
	switch {
	case marked && strings.TrimPrefix(owner, record.StandbyPrefix) == driver:
		return obstacle{}, nil
	case marked:
		return obstacle{reason: fmt.Sprintf("belongs to driver %q", owner), near: path.Dir(name)}, nil
	case isVolume:
		return obstacle{reason: "is a volume"}, nil
	case d.Type() != zfs.Filesystem:
		return obstacle{reason: "is a zvol", near: path.Dir(name)}, nil
	}
	reason, err := p.foreignData(ctx, d)
	if reason == "" || err != nil {
		return obstacle{}, err
	}
	return obstacle{reason: reason, occupied: true, near: name}, nil
}

func isMissing(err error) bool {
	return errors.Is(err, zfs.ErrNotExist) || errors.Is(err, zfs.ErrNoParent)
}

// hiddenFiles reports the files that a new dataset would hide, because ZFS mounts it over their
// directory.
func (p parents) hiddenFiles(ctx context.Context, name string) (obstacle, error) {
	for above := path.Dir(name); above != "."; above = path.Dir(above) {
		d, err := p.zfs.Get(ctx, above)
		if isMissing(err) {
			continue
		}
		base, _ := d.Value("mountpoint")
		if err != nil || !path.IsAbs(base) {
			return obstacle{}, err
		}
		// `zfs create -p` mounts every missing dataset, so the topmost one hides the files.
		top, _, _ := strings.Cut(strings.TrimPrefix(name, above+"/"), "/")
		dir := path.Join(base, top)
		if file, err := firstFile(dir, nil); file == "" || err != nil {
			return obstacle{}, err
		}
		return obstacle{reason: "would hide the files in " + dir, near: above}, nil
	}
	return obstacle{}, nil
}

// foreignData describes the data in a filesystem that Tarn did not create, or returns "".
func (p parents) foreignData(ctx context.Context, d zfs.Dataset) (string, error) {
	ours, other, err := p.children(ctx, d.Name)
	mounted, _ := d.Value("mounted")
	dir, _ := d.Value("mountpoint")
	switch {
	case err != nil:
		return "", err
	case len(other) > 0:
		return "contains the datasets " + volume.ShortList(other), nil
	case d.Bytes("usedbysnapshots") > 0:
		return "has snapshots with data", nil
	case d.KeyMissing():
		return "is locked, so its content is unknown", nil
	case mounted == "yes" && path.IsAbs(dir):
		file, err := firstFile(dir, append(ours, ".zfs"))
		if file == "" || err != nil {
			return "", err
		}
		return fmt.Sprintf("contains files, such as %q", path.Join(dir, file)), nil
	}
	// ZFS counts the files of each user, also while the filesystem is not mounted.
	counts, err := p.output(ctx, "zfs", "userspace", "-Hpn", "-t", "posixuser", "-o", "objused", d.Name)
	if err != nil {
		return "", err
	}
	if files, known := sum(counts); !known {
		return "is not mounted, so its content is unknown", nil
	} else if files > int64(1+len(ours)) { // the root directory and the mount points of the volumes
		return "contains files", nil
	}
	return "", nil
}

// children returns the last name components of Tarn's datasets directly below a dataset, and the
// full names of the other datasets there.
func (p parents) children(ctx context.Context, name string) (ours, other []string, err error) {
	withProperties, err := p.zfs.Children(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	all, err := p.output(ctx, "zfs", "list", "-H", "-d", "1", "-t", "filesystem,volume", "-o", "name", name)
	for child := range strings.Lines(all) {
		child = strings.TrimSuffix(child, "\n")
		isVolume := slices.ContainsFunc(withProperties, func(d zfs.Dataset) bool {
			_, named := d.Own(volume.PropName)
			return named && d.Name == child
		})
		switch {
		case child == name:
		case isVolume || slices.Contains(containers, path.Base(child)):
			ours = append(ours, path.Base(child))
		default:
			other = append(other, child)
		}
	}
	return ours, other, err
}

// sum adds the numbers in a text. It returns false if the text contains another word.
func sum(text string) (total int64, ok bool) {
	for word := range strings.FieldsSeq(text) {
		n, ok := input.Int(word)
		if !ok {
			return 0, false
		}
		total += n
	}
	return total, true
}

// firstFile returns the name of a directory's entry that is not in except, or "". A missing
// directory is empty.
func firstFile(dir string, except []string) (string, error) {
	f, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	defer f.Close() //nolint:errcheck // the directory is only read
	names, err := f.Readdirnames(len(except) + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return "", err
	}
	if i := slices.IndexFunc(names, func(name string) bool { return !slices.Contains(except, name) }); i >= 0 {
		return names[i], nil
	}
	return "", nil
}

// alternative returns a parent that can be used instead of the refused dataset, or "".
func (s *setup) alternative(ctx context.Context, refused obstacle, driver string) (string, error) {
	if refused.near == "" {
		return "", nil
	}
	for _, child := range []string{"csi", "tarn", "tarn-volumes"} {
		name := refused.near + "/" + child
		if o, err := s.examine(ctx, name, driver); o.reason == "" || err != nil {
			return name, err
		}
	}
	return "", nil
}

// checkParents returns an error if a configured parent holds data that Tarn did not create.
func (s *setup) checkParents(ctx context.Context, cfg config.Config, inFile bool) error {
	if cfg.Mode == config.Node {
		return nil
	}
	for _, p := range cfg.Pools {
		o, err := s.examine(ctx, p.Parent, cfg.DriverName)
		if err != nil {
			return fmt.Errorf("cannot examine parent %s: %w", p.Parent, err)
		}
		if o.reason == "" {
			continue
		}
		other, err := s.alternative(ctx, o, cfg.DriverName)
		if err != nil {
			return err
		}
		advice := fmt.Sprintf("pass `--pool %s=%s`", p.Name, cmp.Or(other, "DATASET"))
		if inFile {
			advice = fmt.Sprintf("set `parent: %s` in %s", cmp.Or(other, "DATASET"), s.file)
		}
		if o.occupied {
			advice += fmt.Sprintf("; to use %s anyway, run `zfs set %s=%s %[1]s`", p.Parent, volume.PropDriver, cfg.DriverName)
		}
		return fmt.Errorf("%s: %s", o.describe(p.Parent), advice)
	}
	return nil
}
