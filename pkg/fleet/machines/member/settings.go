package member

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
)

// SettingsFile returns the content of a machine's config.Config.SharedSettings.
func SettingsFile(shared config.Config, mode, name string) (string, error) {
	text, err := shared.SharedTextFor(mode, name)
	return "# Tarn replaces this file. Change the chart's values, or the configuration of the CA's holder.\n" + text, err
}

// Settings applies the shared settings of the roster to a running daemon.
type Settings struct {
	Identity *Identity
	Running  config.Config
	// Restart makes the daemon read its configuration again. It must not block.
	Restart func()

	mu      sync.Mutex
	problem atomic.Pointer[error]
}

// Apply stores changed settings, and restarts the daemon. It refuses settings with which the daemon would not start.
func (s *Settings) Apply() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.Running
	if c.SharedSettings == "" {
		return nil
	}
	shared, err := config.ParseShared(s.Identity.Roster().Settings())
	if err != nil {
		return fmt.Errorf("%w: upgrade Tarn on this machine", err)
	}
	next, err := SettingsFile(shared, c.Mode, s.Identity.Subject().Name)
	if old, _ := os.ReadFile(c.SharedSettings); err != nil || string(old) == next { // an unreadable file is replaced
		return err
	}
	own, err := input.ReadText(c.Origin.File, config.MaxFileBytes)
	if err != nil {
		return err
	}
	after, err := config.TryShared(c.Origin.File, own, next)
	if err := cmp.Or(err, c.CheckNames(shared), CheckPools(c, after)); err != nil {
		return err
	}
	if err := atomicfile.Replace(c.SharedSettings, []byte(next), 0o600); err != nil {
		return err
	}
	s.Restart()
	return nil
}

// CheckPools keeps a mistake in the list from cutting a host off from its volumes.
func CheckPools(before, after config.Config) error {
	for _, p := range before.Pools {
		isKept := slices.ContainsFunc(after.Pools, func(a config.Pool) bool { return a.Name == p.Name && a.Parent == p.Parent && a.CHAP == p.CHAP })
		if !isKept && !slices.Contains(after.RetiredPools, p.Name) {
			return fmt.Errorf("hosts drops pool %q, or changes its parent or chap: correct the list, or confirm the change by joining this host again", p.Name)
		}
	}
	return nil
}
