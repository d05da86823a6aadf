// Package watch follows the claims of the cluster, because a CSI call shows neither a deleted claim nor the claim
// behind a populator's. It does not decide which volume a claim gets.
package watch

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"
	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/kube"
)

const (
	// patience limits the wait for the watch to reach a claim. It exceeds maxPause, so a broken watch resumes in time.
	patience = 10 * time.Second
	// The pause between two watches grows up to maxPause, or up to maxDeniedPause without the permission.
	minPause, maxPause, maxDeniedPause = time.Second, 4 * time.Second, 5 * time.Minute
)

// API is implemented by kube.Cluster, which documents the methods.
type API interface {
	Claims(ctx context.Context) ([]kube.Claim, string, error)
	WatchClaims(ctx context.Context, version string, handle func(kube.ClaimChange)) error
	Notes(ctx context.Context) ([]kube.Note, error)
	SaveNote(ctx context.Context, n kube.Note) error
	DeleteNote(ctx context.Context, claim string) error
	RecordEvent(ctx context.Context, claim kube.Claim, reason, message string) error
}

// Config holds the dependencies of Claims.
type Config struct {
	API API
	// Events is false if Tarn must create no events.
	Events bool
	Log    logrus.FieldLogger
}

// Claims has the claims of all namespaces. It is safe for concurrent use.
type Claims struct {
	cfg     Config
	logOnce op.LogOnce
	// saving orders the requests for notes, and toSave wakes their loop.
	saving *semaphore.Weighted
	toSave chan struct{}

	mu sync.Mutex
	// The keys of the maps are NAMESPACE/NAME. claims is nil until the first list.
	claims  map[string]claim
	notes   map[string]kube.Note
	unsaved map[string]bool
	// version is empty if the next watch needs a new list. err is the result of the last watch.
	version string
	err     error
	// changed is closed and replaced with each change of these fields.
	changed chan struct{}
	// abandon ends the current watch.
	abandon context.CancelCauseFunc
}

type claim struct {
	kube.Reference
	annotation string
	hasVolume  bool
	// component is what the ID of the claim's volume ends with, if Tarn has named its PersistentVolume. It is empty while
	// the claim is pending.
	component string
}

func keyOf(r kube.Reference) string { return r.Namespace + "/" + r.Name }

// New returns Claims that answer only while Run is active.
func New(cfg Config) *Claims {
	return &Claims{
		cfg: cfg, saving: semaphore.NewWeighted(1), toSave: make(chan struct{}, 1),
		notes: map[string]kube.Note{}, unsaved: map[string]bool{}, changed: make(chan struct{}), abandon: func(error) {},
	}
}

var errSilent = errors.New("the watch has missed a claim")

// Run follows the claims until ctx ends.
func (w *Claims) Run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { w.keepNotes(ctx) })
	for pause := time.Duration(0); retry.Sleep(ctx, pause); {
		err, longest := w.follow(ctx), maxPause
		var isOff bool
		w.update(func() {
			if w.err = err; errors.Is(err, errSilent) || kube.StatusCode(err) == http.StatusGone {
				w.version, err = "", nil
			}
			isOff = w.isOff()
		})
		switch {
		case isOff: // as on a storage host behind a router
			longest = maxDeniedPause
			w.cfg.Log.WithField("status", kube.StatusCode(err)).Debug("no permission to follow the claims")
		case ctx.Err() == nil && w.logOnce.IsNewError("watch", err):
			w.cfg.Log.WithError(err).Warn("cannot follow the claims, will retry")
		}
		if pause = min(max(2*pause, minPause), longest); err == nil {
			pause = minPause
		}
	}
}

// isOff reports whether the account has never been able to list the claims. It needs the lock.
func (w *Claims) isOff() bool { return w.claims == nil && isDenied(w.err) }

func isDenied(err error) bool {
	return kube.StatusCode(err) == http.StatusForbidden || kube.StatusCode(err) == http.StatusNotFound
}

func (w *Claims) update(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
	close(w.changed)
	w.changed = make(chan struct{})
}

// follow runs one watch. Only Run's goroutine changes version and claims, so it can read them without the lock.
func (w *Claims) follow(ctx context.Context) error {
	if w.version == "" {
		if err := w.list(ctx); err != nil {
			return err
		}
	}
	ctx, abandon := context.WithCancelCause(ctx)
	defer abandon(nil)
	w.update(func() { w.abandon, w.err = abandon, nil })
	err := w.cfg.API.WatchClaims(ctx, w.version, func(c kube.ClaimChange) {
		w.update(func() {
			if w.version = c.Version; c.UID != "" {
				w.observe(c.Claim, w.claims[keyOf(c.Reference)])
			}
			if c.IsGone {
				delete(w.claims, keyOf(c.Reference))
			}
		})
	})
	return errors.Join(context.Cause(ctx), err)
}

// list also reads the notes, because another router may have used one while this process was not watching.
func (w *Claims) list(ctx context.Context) error {
	if err := w.saving.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.saving.Release(1)
	stored, notesErr := w.cfg.API.Notes(ctx) // first, so that no note is newer than the claims
	if notesErr != nil && !isDenied(notesErr) {
		return notesErr
	}
	list, version, err := w.cfg.API.Claims(ctx)
	if err != nil {
		return err
	}
	w.update(func() {
		if notesErr == nil {
			w.load(stored)
		}
		before := w.claims
		w.claims, w.version = map[string]claim{}, version
		for _, c := range list {
			w.observe(c, before[keyOf(c.Reference)])
		}
	})
	return nil
}

// await returns when the watch has reached a claim, and thus all that happened before its creation, or is off.
func (w *Claims) await(ctx context.Context, c kube.Claim) error {
	timeout := time.After(patience)
	w.mu.Lock()
	defer w.mu.Unlock()
	for first := w.version; w.claims[keyOf(c.Reference)].UID != c.UID && !w.isOff(); {
		changed, isLate := w.changed, false
		w.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		case <-timeout:
			isLate = true
		}
		w.mu.Lock()
		if isLate && w.version == first {
			w.abandon(errSilent) // after a restore of etcd, a watch waits for a version that lies in the future
		}
		if isLate || ctx.Err() != nil {
			return cmp.Or(ctx.Err(), w.err, errSilent)
		}
	}
	return nil
}

// Populated returns the claim for which a populator has created a temporary claim, or the zero value.
func (w *Claims) Populated(ctx context.Context, temporary kube.Claim) (kube.Reference, error) {
	uid := kube.PopulatedUID(temporary.Name)
	if uid == "" {
		return kube.Reference{}, nil
	}
	if err := w.await(ctx, temporary); err != nil {
		return kube.Reference{}, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.claims {
		if c.UID == uid {
			return c.Reference, nil
		}
	}
	return kube.Reference{}, nil
}

// Pending returns the claims without a PersistentVolume, as far as the watch has seen them.
func (w *Claims) Pending() (list []kube.Reference) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.claims {
		if c.component == "" {
			list = append(list, c.Reference)
		}
	}
	return list
}

// UserOf returns the claim whose PersistentVolume has the name of a volume, as NAMESPACE/NAME, or "". It never waits.
func (w *Claims) UserOf(volumeID string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, c := range w.claims {
		if c.component != "" && strings.HasSuffix(volumeID, "/"+c.component) {
			return key
		}
	}
	return ""
}
