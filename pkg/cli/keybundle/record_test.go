package keybundle

import (
	"bytes"
	"context"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
	"github.com/tarn-csi/tarn/pkg/protect/backup/secrets"
)

// wantUnsaved checks that a watcher names exactly the given keys.
func wantUnsaved(t *testing.T, w *keysave.Watcher, want string) {
	t.Helper()
	got := ""
	if unsaved, _ := w.Check(t.Context()); unsaved != nil {
		got = strings.TrimSuffix(unsaved.Error(), ": run `tarn keys save` into a new file, and keep the earlier one")
		if _, names, found := strings.Cut(got, "which lacks "); found {
			got = names
		}
	}
	if got != want {
		t.Fatalf("the unsaved keys are %q, want %q", got, want)
	}
}

func (s *site) watcher() *keysave.Watcher {
	return &keysave.Watcher{
		Last:    func(context.Context) (*keysave.Save, error) { return keysave.File{StateDir: s.StateDir}.Load() },
		Present: func(context.Context) (keysave.Keys, error) { return s.save().keys() },
	}
}

func holderWatcher(holder *authority.Service) *keysave.Watcher {
	return &keysave.Watcher{Last: holder.Saves().Last, Present: holder.Saves().Present}
}

func (s *site) rotateKMS() string {
	id, err := provider.Rotate(s.t.Context(), s.KMSKeyFile)
	check(s.t, err)
	return "the KMS key " + id
}

func TestAHostReportsTheKeysThatItsLastSaveLacks(t *testing.T) {
	s := newHost(t).withKeys("1")
	w := s.watcher()
	s.rotateKMS()
	wantUnsaved(t, w, "") // no key protects data yet
	check(t, s.open().Save(t.Context(), io.Discard, passphrase))
	wantUnsaved(t, w, "")
	if record := s.read("last-save.json"); strings.Contains(record, "far1") || strings.Contains(record, s.kmsKey()) {
		t.Errorf("the record has a secret: %s", record)
	}

	added := s.rotateKMS()
	s.write("master.key", strings.Repeat("2", 64))
	s.write("far/RESTIC_PASSWORD", "another")
	wantUnsaved(t, w, added+", the backup target far, the master key")

	// The user keeps the earlier file after an incomplete save.
	near := s.read("near.env")
	check(t, os.Remove(s.StateDir+"/near.env"))
	mentions(t, s.open().Save(t.Context(), io.Discard, passphrase), "incomplete")
	s.write("near.env", near)
	wantUnsaved(t, w, "")
}

func TestKeysThatWereNeverSavedAreReportedOnceTheyProtectData(t *testing.T) {
	s := newHost(t).withKeys("1")
	w, hasEncryptedVolumes := s.watcher(), false
	w.Present = func(context.Context) (keysave.Keys, error) {
		b := s.save()
		own := b.Hosts[""]
		own.HasEncryptedVolumes = hasEncryptedVolumes
		b.Hosts[""] = own
		return b.keys()
	}
	wantProblem := func(names string) {
		t.Helper()
		unsaved, err := w.Check(t.Context())
		check(t, err)
		mentions(t, unsaved, "never saved, and encrypted volumes or backups are lost without "+names)
	}
	wantUnsaved(t, w, "")
	check(t, secrets.Seen{StateDir: s.StateDir, Target: "near", Address: "/backups"}.Store(strings.Repeat("a", 64), ""))
	wantProblem("the backup target near:")
	hasEncryptedVolumes = true
	wantProblem("the KMS key 1-")

	// The save counts only after the client has confirmed it.
	var sent bytes.Buffer
	check(t, s.open().Send(t.Context(), &sent, passphrase))
	wantProblem("the KMS key 1-")
	b, err := Read(io.MultiReader(strings.NewReader(passphrase+"\n"), &sent))
	check(t, err)
	s.open().Confirm(t.Context(), b)
	wantUnsaved(t, w, "")
}

// A restore of such keys would accept any repository, or refuse the right one.
func TestAnotherRepositoryOutdatesASave(t *testing.T) {
	s := newHost(t).withKeys("1")
	w := s.watcher()
	for _, digit := range []string{"a", "b"} {
		check(t, s.open().Save(t.Context(), io.Discard, passphrase))
		wantUnsaved(t, w, "")
		check(t, secrets.Seen{StateDir: s.StateDir, Target: "near", Address: "/backups"}.Store(strings.Repeat(digit, 64), ""))
		wantUnsaved(t, w, "the repository's ID of the backup target near")
	}
}

func TestARestoreCountsAsASave(t *testing.T) {
	b, s := newHost(t).withKeys("1").save(), newHost(t)
	check(t, s.restore(b))
	wantUnsaved(t, s.watcher(), "")
	wantUnsaved(t, s.watcher(), s.rotateKMS())
}

func TestAHolderReportsTheKeysOfAllMachines(t *testing.T) {
	old, host, _ := newInstallation(t)
	settings, err := old.SharedText()
	check(t, err)
	old.record(machines.Record{Settings: settings})
	b := old.save()
	router := newRouter(t, old.Hosts)
	holder := router.serve()
	w := holderWatcher(holder)
	wantUnsaved(t, w, "")
	check(t, router.restore(b))
	wantUnsaved(t, w, "")

	added := host.rotateKMS()
	router.record(removal("n"))
	wantUnsaved(t, w, added+", the removal of n")
	mentions(t, router.open().Save(t.Context(), io.Discard, passphrase), "cannot read the keys of b")
	wantUnsaved(t, w, "")

	added = host.rotateKMS()
	wantUnsaved(t, w, added)
	check(t, holder.ReplaceCA(t.Context())) // the host no longer answers
	wantUnsaved(t, w, "the CA, "+added)
}
