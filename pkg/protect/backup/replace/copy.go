package replace

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/controller/exchange"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/room"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restore"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// This file chooses a backup, and restores it with the settings of the volume that it replaces.

// targetFor prefers the target that the volume uses, because a host can have several.
func targetFor(req Request, live *record.Volume) string {
	return cmp.Or(req.Target, live.Policy.Backup)
}

// attemptOptions identifies the record by which a repeated command takes the same backup.
func attemptOptions(req Request, pool string) restore.Options {
	return restore.Options{Pool: pool, TypedAt: req.TypedAt, IsByName: true}
}

// chooseBackup follows the rules of an ordinary restore. agreed can be nil.
func (s Service) chooseBackup(ctx context.Context, j *job, req Request, agreed *Item, progress backup.Progress) error {
	ask := backup.RestoreRequest{Scope: req.Scope, Options: attemptOptions(req, j.live.ID.Pool), At: req.At, Incomplete: req.Incomplete}
	ask.Names, ask.Namespace, ask.Target = []string{cmp.Or(req.From, j.Owner.String(), j.live.UUID)}, "", targetFor(req, j.live)
	if agreed != nil && agreed.State == Planned {
		ask.Names, ask.At, ask.TypedAt = []string{agreed.Source}, agreed.BackupTime, ""
	}
	if req.SkipsLacking && ask.Target == "" {
		return fault.New(fault.NotFound, "%w without a backup target: if it had one, pass --target", errLacking)
	}
	choice, err := s.chooseAsAsked(ctx, j, req, ask, progress)
	// The claim's name can have several volumes with backups, or can be new. Its volume's own backups still fit.
	if isByName := ask.Names[0] == j.Owner.String(); err != nil && isByName {
		ask.Names = []string{j.live.UUID}
		if own, ownErr := s.chooseAsAsked(ctx, j, req, ask, progress); ownErr == nil {
			choice, err = own, nil
			choice.Warnings = append(choice.Warnings, "this is a backup of the claim's present volume; for any backups of its earlier volumes, see `tarn backup list`")
		}
	}
	if err != nil {
		return err
	}
	b := choice.Backup
	j.State, j.choice, j.Warnings = Planned, choice, slices.Concat(choice.Warnings, s.Backups.OfferTrash(*b))
	j.Source, j.Time, j.BackupTime, j.Backup = b.UUID, b.DataTime(), b.Time, b.ID()
	if !b.Owner.HasClaimOf(j.Owner) {
		j.Warnings = append(j.Warnings, "the backup is that of "+b.Label())
	}
	if dropsKey(req, j.live) {
		j.Warnings = append(j.Warnings, losesEncryption)
	}
	return cmp.Or(s.checkEncryption(req, j.live, *b), exchange.CheckFit(j.live, b.Request))
}

// chooseAsAsked returns a choice with a backup, or an error.
func (s Service) chooseAsAsked(ctx context.Context, j *job, req Request, ask backup.RestoreRequest, progress backup.Progress) (none backup.Choice, _ error) {
	choices, err := s.Backups.Choose(ctx, ask, progress)
	if err != nil {
		return none, err
	}
	// The backups of an earlier claim can have the same name as this volume's ID.
	isByName := ask.Names[0] == j.Owner.String()
	choices = slices.DeleteFunc(choices, func(c backup.Choice) bool { return isByName && c.Claim != j.Owner.String() })
	switch {
	case len(choices) != 1:
		return none, fault.New(fault.NotFound, "%w in the backups: see `tarn backup list`", errLacking)
	case choices[0].Backup == nil:
		return none, fault.New(fault.Precondition, "%s; name only the other claims, or only this one with --from and a UUID", choices[0].Refusal)
	case req.From == "" && !descendsFrom(j.live, choices[0].Backup.UUID):
		return none, fault.New(fault.NotFound, "%w in its own backups: for those of another volume with the claim's name, pass --from %s", errLacking, choices[0].Backup.UUID)
	}
	return choices[0], nil
}

const losesEncryption = "the volume loses its encryption"

// dropsKey reports whether --plaintext takes a key away. It does that only for an administrator's key, which a host
// without a KMS cannot replace. The flag may be meant for another claim, so a volume with Tarn's key always gets a new one.
func dropsKey(req Request, live *record.Volume) bool {
	return req.Plaintext && !live.Params.Encrypted && live.Dataset.EncryptionRoot() == live.Dataset.Name
}

func (s Service) checkEncryption(req Request, live *record.Volume, b catalog.Backup) error {
	root, host := live.Dataset.EncryptionRoot(), s.Backups.Restorer()
	switch hasOwnKey := live.Params.Encrypted || root == live.Dataset.Name; {
	case req.KMS != "" && !hasOwnKey:
		return fault.New(fault.Invalid, "volume %s has no key of its own: omit --to-kms", live.ID)
	case b.Encrypted && root == "" && !req.Plaintext:
		return fault.New(fault.Precondition, "the backup is of an encrypted volume, but %s is not encrypted: pass --plaintext", live.ID)
	case live.Params.Encrypted && host != nil && len(host.KMS) == 0:
		return fault.New(fault.Precondition, "volume %s needs a new key, but this host has no KMS: configure any KMS", live.ID)
	}
	return nil
}

// descendsFrom reports whether a volume has a UUID, or was restored from the backups of that UUID.
func descendsFrom(r *record.Volume, uuid string) bool {
	return r.UUID == uuid || slices.Contains(record.ReadRestored(r.Dataset).Predecessors, uuid)
}

// makeCopy only checks the space if plan is not nil. The copy has neither a claim nor a policy, so nothing takes it for
// the claim's data or backs it up.
func (s Service) makeCopy(ctx context.Context, j *job, req Request, plan *room.Plan, progress func(doneBytes int64)) error {
	mark, err := record.Substitute{ID: j.live.ID.Component, For: j.live.UUID, Selection: req.selection(), Made: time.Now().UTC()}.Setting()
	if err != nil {
		return err
	}
	options := restore.Options{
		Pool: j.live.ID.Pool, KMS: req.KMS, Plaintext: dropsKey(req, j.live), Plan: plan, Marks: []zfs.Setting{mark}, IsUnprotected: true,
		Prepare: func(catalog.Backup, volume.Owner) record.Choice { return j.choice.Prepared },
	}
	if !j.choice.Backup.Owner.HasClaimOf(j.Owner) { // the prepared choice is about that other claim's volumes
		options.Prepare = nil
	}
	_, err = s.Backups.RestoreBackup(ctx, targetFor(req, j.live), withSettingsOf(j.live, *j.choice.Backup), options, progress)
	return err
}

// withSettingsOf returns the backup as if live had made it, under the name of its copy.
func withSettingsOf(live *record.Volume, b catalog.Backup) catalog.Backup {
	sum := sha256.Sum256([]byte(b.ID() + " " + live.UUID))
	b.Name, b.Owner = fmt.Sprintf("%s%x", catalog.CopyPrefix, sum[:8]), volume.Owner{}
	b.Request, b.Policy, b.Encrypted = live.Request, class.Policy{}, live.Dataset.EncryptionRoot() != ""
	if key, err := record.ReadKey(live.Dataset); err == nil && live.Params.Encrypted { // a rewrap has left the request as it was
		b.Request.Parameters = class.Merge(live.Request.Parameters, map[string]string{"kms": key.Current.KMS})
	}
	b.ClaimedBytes = max(b.ClaimedBytes, live.ClaimedBytes())
	b.SizeBytes = class.RoundUp(max(b.SizeBytes, live.SizeBytes), max(live.Params.BlockBytes(), 1))
	b.Properties = maps.Clone(b.Properties)
	if b.Properties == nil {
		b.Properties = map[string]string{}
	}
	for _, name := range catalog.Properties {
		if value, exists := live.Dataset.Stored(name); exists {
			b.Properties[name] = value
		}
	}
	if _, isSet := live.Dataset.Own("sync"); !isSet || class.HasAutomaticSync(live.Dataset) { // nobody has chosen the value
		delete(b.Properties, "sync")
	}
	return b
}
