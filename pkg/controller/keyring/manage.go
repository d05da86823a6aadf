package keyring

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/controller/pool"
	"github.com/tarn-csi/tarn/pkg/controller/record"
)

// Action is a subcommand of `tarn keys` that calls the KMS for each selected key.
type Action string

// The actions of Manage.
const (
	// Verify checks that the key in each dataset's own key record unlocks that dataset.
	Verify Action = "verify"
	// Rewrap wraps the same ZFS key with the current key of the KMS.
	Rewrap Action = "rewrap"
	// Rekey replaces the ZFS key.
	Rekey Action = "rekey"
)

// Request selects an action and the keys to which it applies.
type Request struct {
	Action Action `json:"action"`
	// Volume selects the key of one volume, unless All is true.
	Volume string `json:"volume,omitempty"`
	All    bool   `json:"all,omitempty"`
	// From limits All to the keys that this KMS wraps.
	From string `json:"from,omitempty"`
	// To is the KMS that wraps the keys afterwards. If To is empty, each key keeps its KMS.
	To string `json:"to,omitempty"`
	// Force lets All rewrap the keys that are already current.
	Force bool `json:"force,omitempty"`
}

// Outcome is the result of an action for one dataset. For a pool that cannot be read, Volume
// is empty and Dataset is the parent.
type Outcome struct {
	KeyedDataset
	// Result is "verified", "rewrapped", "rekeyed", "imported", "unchanged" or "failed".
	Result string `json:"result"`
	Error  string `json:"error,omitempty"`
}

// keyResults maps each action to the word that reports its success.
var keyResults = map[Action]string{Verify: "verified", Rewrap: "rewrapped", Rekey: "rekeyed"}

func keyOutcome(d KeyedDataset, result string, err error) Outcome {
	if err != nil {
		return Outcome{KeyedDataset: d, Result: "failed", Error: err.Error()}
	}
	return Outcome{KeyedDataset: d, Result: result}
}

// keyFamily is a group of datasets that share one encryption key. It comes from a listing of
// the pool, so it can be outdated.
type keyFamily []Entry

// withRecord returns the first dataset with a readable key record, or else the first dataset. An
// action on that dataset also replaces the damaged records of the others.
func (f keyFamily) withRecord() Entry {
	return f[max(0, slices.IndexFunc(f, func(e Entry) bool { return e.err == nil }))]
}

// Manage applies an action to the selected keys, one after the other. If the action fails
// for one key, Manage reports that in the outcomes and continues. If ctx ends, the work on
// the current key still finishes.
func (kr *Keyring) Manage(ctx context.Context, r Request, progress func(admin.Progress)) ([]Outcome, error) {
	if keyResults[r.Action] == "" {
		return nil, fault.New(fault.Invalid, "unknown key action %q: upgrade the daemon", r.Action)
	}
	if r.To != "" && kr.cfg.KMS.Find(r.To) == nil {
		return nil, fault.New(fault.Invalid, "--to is %q; it must be a configured KMS: %s", r.To, strings.Join(kr.cfg.KMS.Names(), ", "))
	}
	plugins := kr.RefreshKMS(ctx)
	families, outcomes, err := kr.selectKeys(ctx, r)
	if err != nil {
		return nil, err
	}
	for i, f := range families {
		progress(admin.Progress{Done: i, Total: len(families), Text: f[0].Volume})
		outcomes = append(outcomes, kr.manageKey(ctx, r, f, plugins)...)
		if err := ctx.Err(); err != nil {
			return nil, fault.New(fault.Aborted, "the command was interrupted after %d of %d keys (%w); repeat the command", i, len(families), err)
		}
	}
	return outcomes, nil
}

// selectKeys returns the keys of a request, and an outcome for each pool that cannot be used.
func (kr *Keyring) selectKeys(ctx context.Context, r Request) ([]keyFamily, []Outcome, error) {
	if !r.All {
		f, err := kr.familyOf(ctx, r)
		return []keyFamily{f}, nil, err
	}
	var all []keyFamily
	failures := []Outcome{}
	for _, p := range kr.pools.All() {
		families, err := kr.keyFamilies(ctx, p, r.Action)
		if err != nil {
			failures = append(failures, keyOutcome(KeyedDataset{Dataset: p.Parent}, "", err))
		}
		all = append(all, families...)
	}
	all, err := selectByKMS(all, r, kr.cfg.KMS.Names())
	return all, failures, err
}

// selectByKMS applies r.From to the keys of all volumes. Without r.From, it refuses to move the keys
// of several KMS into one, because each KMS may belong to another tenant.
func selectByKMS(all []keyFamily, r Request, configured []string) ([]keyFamily, error) {
	var others []string
	for _, e := range slices.Concat(all...) {
		if e.KMS != "" && e.KMS != r.To && !slices.Contains(others, e.KMS) {
			others = append(others, e.KMS)
		}
	}
	slices.Sort(others)
	switch {
	case r.From == "" && r.To != "" && len(others) > 1:
		return nil, fault.New(fault.Invalid, "the volumes use more than one other KMS: add --from with one of %s", strings.Join(others, ", "))
	case r.From == "":
		return all, nil
	case !slices.Contains(configured, r.From) && !slices.Contains(others, r.From):
		return nil, fault.New(fault.Invalid, "--from is %q; it must be a KMS from `tarn keys status`", r.From)
	}
	return slices.DeleteFunc(all, func(f keyFamily) bool {
		return !slices.ContainsFunc(f, func(e Entry) bool { return e.KMS == r.From })
	}), nil
}

// familyOf returns the datasets that share the key of the requested volume. An ID takes precedence
// over the other names of a volume, and a live volume over a deleted one.
func (kr *Keyring) familyOf(ctx context.Context, r Request) (keyFamily, error) {
	if id, err := kr.pools.ParseVolumeID(r.Volume); err == nil {
		f, err := kr.familyWith(ctx, kr.pools.Find(id.Pool), r.Action, func(e Entry) bool { return e.Volume == r.Volume })
		if f != nil || err != nil {
			return f, err
		}
	}
	list, unreadable := kr.listKeys(ctx)
	list = slices.DeleteFunc(list, func(e Entry) bool {
		return !record.RefersTo(r.Volume, e.Volume, e.UUID, e.Dataset, record.ReadOwner(e.record.Dataset))
	})
	if slices.ContainsFunc(list, func(e Entry) bool { return !e.Deleted }) {
		list = slices.DeleteFunc(list, func(e Entry) bool { return e.Deleted })
	}
	var names []string
	for _, e := range list {
		if names = append(names, e.Volume); e.Deleted {
			names[len(names)-1] = e.UUID // deleted volumes can have the same ID
		}
	}
	notFound := fault.New(fault.NotFound, "%q is not an encrypted volume: use a volume from `tarn keys status`", r.Volume)
	if _, err := pool.OnlyMatch(r.Volume, names, cmp.Or(unreadable, notFound)); err != nil {
		return nil, err
	}
	f, err := kr.familyWith(ctx, list[0].pool, r.Action, func(e Entry) bool { return e.Dataset == list[0].Dataset })
	if f == nil {
		return nil, cmp.Or(err, notFound)
	}
	return f, nil
}

// familyWith returns the first family with a member that matches, or nil. It prefers live volumes.
func (kr *Keyring) familyWith(ctx context.Context, p *pool.Pool, action Action, matches func(Entry) bool) (keyFamily, error) {
	families, err := kr.keyFamilies(ctx, p, action)
	for _, deleted := range []bool{false, true} {
		for _, f := range families {
			if slices.ContainsFunc(f, func(e Entry) bool { return e.Deleted == deleted && matches(e) }) {
				return f, nil
			}
		}
	}
	return nil, err
}

// keyFamilies groups the datasets of a pool by encryption key. If the action changes keys,
// keyFamilies first takes the pool's lock file for this process.
func (kr *Keyring) keyFamilies(ctx context.Context, p *pool.Pool, action Action) ([]keyFamily, error) {
	if action != Verify {
		if err := p.Acquire(); err != nil {
			return nil, err
		}
	}
	list, err := kr.poolKeys(ctx, p)
	var families []keyFamily
	position := map[string]int{}
	for _, e := range list {
		root := cmp.Or(e.EncryptionRoot, e.Dataset)
		if _, seen := position[root]; !seen {
			position[root] = len(families)
			families = append(families, nil)
		}
		families[position[root]] = append(families[position[root]], e)
	}
	return families, err
}

// manageKey applies an action to one key, and returns an outcome for each dataset.
func (kr *Keyring) manageKey(ctx context.Context, r Request, f keyFamily, plugins []KMSEntry) []Outcome {
	result := keyResults[r.Action]
	skipsCurrent := r.Action == Rewrap && r.All && !r.Force
	isOutdated := func(e Entry) bool { return e.State != Current || e.KMS != cmp.Or(r.To, e.KMS) }
	var err error
	switch {
	case r.Action == Verify:
		return kr.verifyFamily(ctx, f, plugins)
	case skipsCurrent && !slices.ContainsFunc(f, isOutdated):
		result = "unchanged"
	default:
		err = kr.runKeyAction(ctx, r, f.withRecord(), len(f), plugins)
	}
	var list []Outcome
	for _, e := range f {
		list = append(list, keyOutcome(e.KeyedDataset, result, err))
	}
	return list
}

// maxVerifyAttempts limits how often verifyFamily starts over.
const maxVerifyAttempts = 5

// verifyFamily verifies each dataset of a family. A deletion can destroy or rename a dataset
// after the pool was listed. In that case, verifyFamily lists the family again and starts over.
func (kr *Keyring) verifyFamily(ctx context.Context, f keyFamily, plugins []KMSEntry) []Outcome {
	for attempt := 1; ; attempt++ {
		var list []Outcome
		outdated := false
		for _, e := range f {
			err := kr.runKeyAction(ctx, Request{Action: Verify}, e, 1, plugins)
			outdated = outdated || errors.Is(err, fault.NotFound)
			list = append(list, keyOutcome(e.KeyedDataset, keyResults[Verify], err))
		}
		if !outdated || attempt == maxVerifyAttempts {
			return list
		}
		current, err := kr.poolKeys(ctx, f[0].pool)
		if err != nil {
			return append(list, keyOutcome(KeyedDataset{Dataset: f[0].pool.Parent}, "", err))
		}
		f = slices.DeleteFunc(current, func(e Entry) bool {
			return !slices.ContainsFunc(f, func(member Entry) bool { return member.UUID == e.UUID })
		})
	}
}

// timePerSharer extends the timeout of a key action for each dataset that shares the key.
const timePerSharer = 2 * time.Second

// runKeyAction runs an action under the key's lock.
func (kr *Keyring) runKeyAction(ctx context.Context, r Request, e Entry, sharers int, plugins []KMSEntry) error {
	if e.err != nil {
		if r.Action != Rekey || e.Locked {
			return e.err
		}
		e.key.ID = e.UUID // the ID of the record that replaces the damaged one
	}
	for _, plugin := range plugins {
		if (plugin.Name == e.KMS || plugin.Name == r.To) && plugin.Error != "" {
			// The KMS is unhealthy. Fail at once instead of waiting for a timeout for each key.
			return errors.New(plugin.Error)
		}
	}
	spec := op.Spec{What: "tarn keys " + string(r.Action), Detached: true, Timeout: kr.cfg.Operation + time.Duration(sharers)*timePerSharer}
	return kr.pools.Operation(e.pool.Name, spec).Do(ctx, func(ctx context.Context) error {
		release, err := kr.Lock(ctx, e.key.ID)
		if err != nil {
			return err
		}
		if r.Action == Verify {
			defer release()
			return kr.verifyKey(ctx, e)
		}
		err = kr.rotateKey(ctx, r, e)
		release()
		if !e.record.WantsKey() {
			// A rekey loads the key. Unload it again if the volume should stay locked.
			if _, failed := kr.Relock(ctx, e.record); failed != nil {
				err = errors.Join(err, fmt.Errorf("cannot lock volume %s again: %w", e.Volume, failed))
			}
		}
		return err
	})
}
