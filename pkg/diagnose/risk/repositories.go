package risk

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/config"
)

// Repositories has the directories of the backup targets that are on this host. It is safe for concurrent use.
type Repositories struct {
	configured []repository
	resolved   atomic.Pointer[[]repository]
}

type repository struct{ target, dir string }

// NewRepositories returns the local repositories among the targets. They count only after Resolve.
func NewRepositories(targets []config.BackupTarget) *Repositories {
	r := &Repositories{}
	for _, t := range targets {
		if dir := strings.TrimPrefix(t.Repository, "local:"); filepath.IsAbs(dir) {
			r.configured = append(r.configured, repository{t.Name, filepath.Clean(dir)})
		}
	}
	return r
}

// Resolve follows the symbolic links to the repositories. It can block on their filesystems, and trigger an automount.
func (r *Repositories) Resolve() (unresolved error) {
	list := slices.Clone(r.configured)
	for i, repository := range list {
		dir, err := filepath.EvalSymlinks(repository.dir)
		if err == nil {
			list[i].dir = dir
		} else if !errors.Is(err, fs.ErrNotExist) { // `tarn backup init` creates the directory
			unresolved = errors.Join(unresolved, err)
		}
	}
	r.resolved.Store(&list)
	return unresolved
}

func (r *Repositories) all() []repository {
	if list := r.resolved.Load(); list != nil {
		return *list
	}
	return nil
}
