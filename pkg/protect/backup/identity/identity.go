// Package identity detects that a target's address leads to another repository than the one in the restored keys. Such a
// repository lacks the backups, so a search of it would let claims start empty.
package identity

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

// Remedy completes each refusal of another repository.
const Remedy = "correct the target's address, or run `tarn backup init --accept` to continue without the earlier backups"

// ErrChanged means that nobody has accepted the repository in place of the one in the restored keys.
var ErrChanged = errors.New("its repository is not the one in the restored keys")

// Source gives access to the IDs of one target. The zero value disables all checks.
type Source struct {
	// Actual asks the repository.
	Actual func(ctx context.Context) (string, error)
	// Restored returns the ID from `tarn keys restore`, or "".
	Restored func() (string, error)
	// Remember stores the ID for `tarn keys save`. It is called often, also with an unchanged ID.
	Remember func(actual, restored string) error
}

// Guard compares the IDs of one target. It is safe for concurrent use.
type Guard struct {
	Target *target.Target
	Source Source
	// passed is nil until a comparison has succeeded.
	passed atomic.Pointer[comparison]
}

type comparison struct{ restored, actual string }

// Restored returns the ID that the repository should have, or "" if any will do.
func (g *Guard) Restored() (string, error) {
	if g.Source.Restored == nil {
		return "", nil
	}
	return g.Source.Restored()
}

// Check returns an error unless claims may rely on the repository. It starts a process only if there is a restored ID,
// and only until the comparison has succeeded once.
func (g *Guard) Check(ctx context.Context, c *catalog.Catalog) error {
	restored, err := g.Restored()
	if err != nil || restored == "" {
		return err
	}
	_, err = g.compare(ctx, restored, func(context.Context) (*catalog.Catalog, error) { return c, nil })
	return err
}

// Refresh is like Check, but also remembers the ID. Without a restored ID, it starts no process until other work has read
// the repository.
func (g *Guard) Refresh(ctx context.Context) error {
	restored, err := g.Restored()
	if isUnused := restored == "" && g.Target.Revision() == 0; err != nil || isUnused {
		return err
	}
	return g.remember(ctx, restored)
}

// Renew follows `tarn backup init`. With accept, it records that this repository takes the place of the restored one.
// That record is a receipt, so it counts for all hosts, and also if the same keys are restored again.
func (g *Guard) Renew(ctx context.Context, accept bool) error {
	g.passed.Store(nil)
	restored, err := g.Restored()
	if err != nil {
		return err
	}
	if err := g.remember(ctx, restored); !accept || !errors.Is(err, ErrChanged) {
		return err
	}
	if err := g.Target.Save(ctx, catalog.Receipt{Supersedes: []string{restored}}); err != nil {
		return err
	}
	return g.remember(ctx, restored)
}

func (g *Guard) remember(ctx context.Context, restored string) error {
	if g.Source.Actual == nil {
		return nil
	}
	actual, err := g.compare(ctx, restored, g.Target.Load)
	if err != nil {
		return err
	}
	if err := g.Source.Remember(actual, restored); err != nil {
		return fmt.Errorf("cannot store the ID of backup target %s: %w", g.Target.Name, err)
	}
	return nil
}

// compare returns the repository's ID if it is acceptable. It calls load only if that ID is not the restored one.
func (g *Guard) compare(ctx context.Context, restored string, load func(context.Context) (*catalog.Catalog, error)) (string, error) {
	if last := g.passed.Load(); last != nil && last.restored == restored {
		return last.actual, nil
	}
	actual, err := g.Source.Actual(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot read the ID of backup target %s: %w", g.Target.Name, err)
	}
	if restored != "" && actual != restored {
		c, err := load(ctx)
		if err != nil {
			return "", err
		}
		if !c.Supersedes(restored) {
			return "", fmt.Errorf("cannot rely on backup target %s, because %w (%.8s instead of %.8s): %s", g.Target.Name, ErrChanged, actual, restored, Remedy)
		}
	}
	g.passed.Store(&comparison{restored, actual})
	return actual, nil
}
