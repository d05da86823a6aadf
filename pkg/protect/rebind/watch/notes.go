package watch

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// noteLifetime keeps a forgotten annotation from resetting a claim months later.
	noteLifetime = 7 * 24 * time.Hour
	// saveInterval is the time between two attempts to store a note, and between two checks for expired ones.
	saveInterval = 10 * time.Second
)

// observe records the state of a claim. before is the last state under its name. It needs the lock.
//
// Only an annotation that is seen to appear on a bound claim is meant for the next claim. Any other may have been
// meant for the claim itself.
func (w *Claims) observe(c kube.Claim, before claim) {
	key, now := keyOf(c.Reference), claim{c.Reference, strings.TrimSpace(c.Annotations[volume.RebindAnnotation]), c.HasVolume, ""}
	if c.VolumeName != "" {
		now.component = volume.NameComponent(c.VolumeName)
	}
	w.claims[key] = now
	n, hasNote := w.notes[key]
	wasBound := before.UID == now.UID && before.hasVolume
	isNewAnnotation := now.annotation != "" && now.annotation != before.annotation
	isStillAnnotated := n.From == now.UID && n.Value == now.annotation
	isAboutToUse := n.To == now.UID && !now.hasVolume
	isNextClaim := n.From != now.UID && n.To == "" && !now.hasVolume
	switch {
	case wasBound && isNewAnnotation:
		w.setNote(kube.Note{Claim: key, From: now.UID, Value: now.annotation, Time: time.Now()})
	case !hasNote || isStillAnnotated || isAboutToUse:
	case isNextClaim && time.Since(n.Time) < noteLifetime:
		n.To = now.UID
		w.setNote(n)
	default: // the annotation is removed, or the next claim has used it
		w.dropNote(key)
	}
}

// load replaces the notes, except for those with an unsaved change. It needs the lock.
func (w *Claims) load(stored []kube.Note) {
	maps.DeleteFunc(w.notes, func(key string, _ kube.Note) bool { return !w.unsaved[key] })
	for _, n := range stored {
		if !w.unsaved[n.Claim] {
			w.notes[n.Claim] = n
		}
	}
}

func (w *Claims) setNote(n kube.Note) {
	w.notes[n.Claim] = n
	w.saveLater(n.Claim)
}

func (w *Claims) dropNote(key string) {
	delete(w.notes, key)
	w.saveLater(key)
}

func (w *Claims) saveLater(key string) {
	w.unsaved[key] = true
	select {
	case w.toSave <- struct{}{}:
	default:
	}
}

// Inherited returns the annotation that the previous claim with this name has left for the claim, or "".
func (w *Claims) Inherited(ctx context.Context, c kube.Claim) (string, error) {
	if err := w.await(ctx, c); err != nil {
		return "", err
	}
	w.mu.Lock()
	n := w.notes[keyOf(c.Reference)]
	w.mu.Unlock()
	if n.To != c.UID {
		return "", nil
	}
	// The stored note must name this claim, or a further claim could get it after a restart.
	return n.Value, w.save(ctx, n.Claim)
}

// keepNotes stores the changed notes, and removes the expired ones, until ctx ends.
func (w *Claims) keepNotes(ctx context.Context) {
	for ticks := time.Tick(saveInterval); ; {
		select {
		case <-ctx.Done():
			return
		case <-w.toSave:
		case <-ticks:
		}
		var err error
		for _, key := range w.dueNotes() {
			err = errors.Join(err, w.save(ctx, key))
		}
		if ctx.Err() == nil && w.logOnce.IsNewError("save", err) {
			w.cfg.Log.WithError(err).Warn("cannot store the annotation for a next claim, will retry")
		}
	}
}

func (w *Claims) dueNotes() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for key, n := range w.notes {
		if isInUse := n.To != "" && n.To == w.claims[key].UID; !isInUse && time.Since(n.Time) >= noteLifetime {
			w.dropNote(key)
		}
	}
	return slices.Collect(maps.Keys(w.unsaved))
}

// save returns when the API server has the current state of a note, or has denied the permission to store it.
func (w *Claims) save(ctx context.Context, key string) (err error) {
	if err := w.saving.Acquire(ctx, 1); err != nil {
		return err
	}
	defer w.saving.Release(1)
	w.mu.Lock()
	n, exists := w.notes[key]
	isDue, current := w.unsaved[key], w.claims[key]
	delete(w.unsaved, key)
	w.mu.Unlock()
	switch {
	case !isDue:
		return nil
	case exists:
		err = w.cfg.API.SaveNote(ctx, n)
	default:
		err = w.cfg.API.DeleteNote(ctx, key)
	}
	if err != nil && kube.StatusCode(err) != http.StatusForbidden {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.unsaved[key] = true
		return err
	}
	if exists && n.From == current.UID {
		w.confirm(ctx, current, err)
	}
	return nil
}

// confirm reports on a claim that its annotation is in effect. denial is the reason why the note is only in memory.
func (w *Claims) confirm(ctx context.Context, c claim, denial error) {
	message := fmt.Sprintf("the annotation %s=%s applies to the next claim with this name, if that is created within seven days: remove the annotation to cancel this", volume.RebindAnnotation, volume.Printable(c.annotation))
	log := w.cfg.Log.WithField("owner", keyOf(c.Reference)).WithField("value", c.annotation)
	log.Info("annotation applies to the next claim")
	if denial != nil {
		message += "; a restart of Tarn cancels it too, until you apply Tarn's chart or manifests again"
		log.WithError(denial).Warn("cannot store the annotation for the next claim: apply Tarn's chart or manifests again")
	}
	if !w.cfg.Events {
		return
	}
	if err := w.cfg.API.RecordEvent(ctx, kube.Claim{Reference: c.Reference}, kube.ReasonNextClaim, message); err != nil {
		log.WithError(err).Warn("cannot create an event on the claim")
	}
}
