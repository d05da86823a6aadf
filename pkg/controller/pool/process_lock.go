package pool

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"path/filepath"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/lock"
)

// Instance coordinates Tarn processes that run on one host under the same instance name.
type Instance interface {
	// Admit returns an error if this process is currently not allowed to change the given parent
	// dataset.
	Admit(parent string) error
	// CheckParents returns an error if a running daemon manages a parent dataset that is missing
	// from the configuration of this process.
	CheckParents() error
	// Close releases the locks that Admit took.
	Close() error
}

// soleProcess implements Instance without any coordination. It is used when no other Tarn
// process runs on the host.
type soleProcess struct{}

func (soleProcess) Admit(string) error { return nil }

func (soleProcess) CheckParents() error { return nil }

func (soleProcess) Close() error { return nil }

// Acquire takes the locks that this process needs to change a pool. Set.Close releases them.
func (p *Pool) Acquire() error {
	if err := p.cfg.Instance.Admit(p.Parent); err != nil {
		return err
	}
	return p.acquireLock(p.cfg.LockDir)
}

// acquireLock locks the lock file of the pool's parent dataset. Set.Close releases the
// lock.
func (p *Pool) acquireLock(dir string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lock != nil {
		return nil
	}
	sum := sha256.Sum256([]byte(p.Parent))
	path := filepath.Join(dir, "parent-"+hex.EncodeToString(sum[:8])+".lock")
	f, err := lock.TryFile(path)
	if errors.Is(err, lock.ErrHeld) {
		return fault.New(fault.Unavailable, "pool %q: another process serves parent %s (lock file %s)", p.Name, p.Parent, path)
	}
	if err != nil {
		return err
	}
	p.lock = f
	return nil
}

// CheckParents returns an error if a running daemon manages a parent dataset that is not in s.
func (s *Set) CheckParents() error { return s.cfg.Instance.CheckParents() }
