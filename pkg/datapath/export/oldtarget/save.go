package oldtarget

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export/configfs"
)

// BootFiles lists the files from which a boot restores targetcli's targets. Debian and Ubuntu use the first.
var BootFiles = []string{"/etc/rtslib-fb-target/saveconfig.json", "/etc/target/saveconfig.json"}

// LockFile is locked with flock(2) by each run of targetcli, from its start to its exit.
const LockFile = "/var/run/targetcli.lock"

// saveAttempts limits the retries of a save that another save has overtaken.
const saveAttempts = 3

var errOvertaken = errors.New("another program has saved the targets at the same time")

// Runner starts targetcli.
type Runner interface {
	Run(ctx context.Context, c run.Cmd) ([]byte, error)
}

// Saver saves the old driver's targets for the next boot. A plain `targetcli saveconfig` would save Tarn's too, with
// their CHAP passwords, and a boot would restore their outdated access rules.
type Saver struct {
	Runner Runner
	// BootFiles and LockFile are the values of this package, except in tests.
	BootFiles []string
	LockFile  string
	// ScratchDir briefly holds all targets, so it must be in memory. Save creates and removes it.
	ScratchDir string
	// IsTarnTarget and IsTarnBackstore select what to omit, by name. A target that serves an omitted backstore is omitted too.
	IsTarnTarget, IsTarnBackstore func(name string) bool
}

// Save replaces each boot file that lists the given target, and fails if no file does. It makes no backup copy, because
// the former content can have Tarn's passwords from a save by the old driver. Calls must not run concurrently.
func (s Saver) Save(ctx context.Context, target string) (err error) {
	for range saveAttempts {
		if err = s.saveOnce(ctx, target); !errors.Is(err, errOvertaken) {
			break
		}
	}
	return err
}

func (s Saver) saveOnce(ctx context.Context, target string) error {
	former, err := s.readBootFiles(ctx, target)
	if err != nil {
		return err
	}
	all, err := s.dump(ctx)
	if err != nil {
		return err
	}
	content, err := s.withoutTarn(all)
	if err != nil {
		return fmt.Errorf("cannot parse the output of targetcli: %w", err)
	}
	return s.replace(ctx, former, content)
}

// readBootFiles returns the content of each boot file that lists a target.
func (s Saver) readBootFiles(ctx context.Context, target string) (map[string][]byte, error) {
	release, err := configfs.NewLock(s.LockFile).Acquire(ctx) // targetcli rewrites the file in place
	if err != nil {
		return nil, err
	}
	defer release()
	found := map[string][]byte{}
	for _, file := range s.BootFiles {
		content, err := os.ReadFile(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if bytes.Contains(content, []byte(strconv.Quote(target))) {
			found[file] = content
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("no saveconfig.json lists the target %s", target)
	}
	return found, nil
}

// dump returns all targets and backstores in targetcli's format. targetcli makes backup copies only of its default file.
func (s Saver) dump(ctx context.Context) (_ []byte, err error) {
	if err := os.MkdirAll(s.ScratchDir, 0o700); err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(s.ScratchDir)) }()
	file := filepath.Join(s.ScratchDir, "saveconfig.json")
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) { // a crash can have left it
		return nil, err
	}
	if _, err := s.Runner.Run(ctx, run.Cmd{Tool: "targetcli", Args: []string{"saveconfig", file}}); err != nil {
		return nil, err
	}
	return os.ReadFile(file)
}

// replace returns errOvertaken if a file has changed, because the file can then have a target that content lacks.
func (s Saver) replace(ctx context.Context, former map[string][]byte, content []byte) error {
	release, err := configfs.NewLock(s.LockFile).Acquire(ctx)
	if err != nil {
		return err
	}
	defer release()
	for file, was := range former {
		resolved, err := filepath.EvalSymlinks(file)
		if err != nil {
			return err
		}
		now, err := os.ReadFile(resolved)
		if err != nil {
			return err
		}
		if isChanged := !bytes.Equal(now, was) && !bytes.Equal(now, content); isChanged {
			return errOvertaken
		}
		if err := atomicfile.Replace(resolved, content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// savedEntry has the fields that identify a backstore or a target in targetcli's format (RTSRoot.dump in rtslib).
type savedEntry struct {
	Name   string `json:"name"`
	Target string `json:"wwn"`
	Groups []struct {
		LUNs []struct {
			Backstore string `json:"storage_object"`
		} `json:"luns"`
	} `json:"tpgs"`
}

// withoutTarn removes Tarn's entries, and keeps all other fields as they are.
func (s Saver) withoutTarn(all []byte) ([]byte, error) {
	var sections map[string]json.RawMessage
	if err := json.Unmarshal(all, &sections); err != nil {
		return nil, err
	}
	for _, name := range []string{"storage_objects", "targets"} {
		var entries []json.RawMessage
		var identities []savedEntry
		if err := errors.Join(json.Unmarshal(sections[name], &entries), json.Unmarshal(sections[name], &identities)); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		kept := []json.RawMessage{}
		for i, e := range identities {
			if !s.belongsToTarn(e) {
				kept = append(kept, entries[i])
			}
		}
		section, err := json.Marshal(kept)
		if err != nil {
			return nil, err
		}
		sections[name] = section
	}
	content, err := json.MarshalIndent(sections, "", "  ")
	return append(content, '\n'), err
}

func (s Saver) belongsToTarn(e savedEntry) bool {
	backstores := []string{e.Name}
	for _, group := range e.Groups {
		for _, lun := range group.LUNs {
			backstores = append(backstores, path.Base(lun.Backstore))
		}
	}
	return s.IsTarnTarget(e.Target) || slices.ContainsFunc(backstores, s.IsTarnBackstore)
}
