package keybundle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/fleet/machines"
)

var (
	// providerPattern matches the sockets of Tarn's KMS provider in the unit, the chart and the manifests.
	providerPattern = regexp.MustCompile(`/run/tarn[^/]*/kms\.sock$`)
	// referencePattern matches the variables of a backup target whose secret is in another place.
	referencePattern = regexp.MustCompile(`^RESTIC_PASSWORD_(FILE|COMMAND)=.|^\w+_(FILE|CREDENTIALS|CONFIG|CERT)=/`)
)

// Save writes all keys that it can read, and records the save. It then returns an error that names the others.
func (m Machine) Save(ctx context.Context, out io.Writer, passphrase string) error {
	return m.save(ctx, out, passphrase, m.Confirm)
}

// Send is like Save for a client that has yet to store the output. That client then calls Confirm.
func (m Machine) Send(ctx context.Context, out io.Writer, passphrase string) error {
	return m.save(ctx, out, passphrase, func(context.Context, Bundle) {})
}

// Confirm records that the user has a file with the bundle.
func (m Machine) Confirm(ctx context.Context, b Bundle) { m.recordSave(ctx, b, len(b.Missing) > 0) }

func (m Machine) save(ctx context.Context, out io.Writer, passphrase string, written func(context.Context, Bundle)) error {
	b := m.collect(ctx)
	if err := b.Write(out, passphrase); err != nil {
		return fmt.Errorf("cannot write the keys: %w", err)
	}
	m.describe(b)
	written(ctx, b)
	if len(b.Missing) > 0 {
		return errors.New("the saved keys are incomplete: keep your earlier file, and repeat the command after you have corrected this:\n" + strings.Join(b.Missing, "\n"))
	}
	return nil
}

func (b *Bundle) lacks(item string, cause any) {
	b.Missing = append(b.Missing, fmt.Sprintf("%s: %v", item, cause))
}

func (m Machine) collect(ctx context.Context) Bundle {
	b := Bundle{Format: format, Time: time.Now().UTC(), Hosts: map[string]machines.Secrets{}}
	switch key, err := m.masterKey(ctx); {
	case err != nil:
		b.lacks("the master key", err)
	case key != nil:
		b.MasterKey = key.Hex()
	case m.cfg.NeedsCHAPKey() || m.cfg.KeyFounder() != "":
		b.lacks("the master key", cmp.Or(m.cfg.MasterKeySecret, m.cfg.MasterKeyFile)+" does not exist")
	}
	if len(m.cfg.Hosts) > 0 {
		all, err := api.CallHolder(ctx, m.cfg, api.CollectSecrets, admin.None{})
		if err != nil {
			b.lacks("the CA and the keys of other hosts", err)
		} else if all.Missed != "" {
			b.Missing = append(b.Missing, all.Missed)
		}
		b.Authority = all.Authority
		maps.Copy(b.Hosts, all.Hosts)
	}
	if _, isRead := b.Hosts[m.id()]; !isRead && m.cfg.HasPools() {
		var err error
		if b.Hosts[m.id()], err = m.ownSecrets(); err != nil {
			b.lacks("the keys of this host", err)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(b.Hosts)) {
		b.check(cmp.Or(id, "this host"), b.Hosts[id])
	}
	return b
}

// check records the secrets that a host should have sent.
func (b *Bundle) check(name string, h machines.Secrets) {
	for _, cause := range h.Unreadable {
		b.lacks(name, cause)
	}
	if keys, err := provider.Union("", string(h.KMSKeys)); err != nil {
		b.lacks("the KMS keys of "+name, err)
	} else if keys == "" && slices.ContainsFunc(h.KMS, isProvider) {
		b.lacks("the KMS keys of "+name, "kmsKeyFile is missing or empty: create or restore the provider's keys, or set their path")
	}
}

func isProvider(k config.KMS) bool { return providerPattern.MatchString(k.Endpoint) }

// describe lists the content of a bundle, and the secrets that Tarn does not manage.
func (m Machine) describe(b Bundle) {
	saved := func(isSaved bool, item string) {
		if isSaved {
			m.printf("saved %s", item)
		}
	}
	saved(b.MasterKey != "", "the master key")
	saved(b.Authority != nil, "the CA and the list of machines")
	for _, id := range slices.Sorted(maps.Keys(b.Hosts)) {
		h, from := b.Hosts[id], " from "+cmp.Or(id, "this host")
		saved(h.PairKey != nil, "the pair's key"+from)
		saved(h.KMSKeys != nil, "the KMS keys"+from)
		for _, k := range h.KMS {
			if !isProvider(k) && (h.KMSKeys == nil || len(h.KMS) > 1) {
				m.printf("warning: back up the keys of the KMS %s yourself", k.Name)
			}
		}
		for _, t := range h.Targets {
			m.printf("saved the backup target %s%s", t.Name, from)
			if t.RepositoryID == "" {
				m.printf("the ID of its repository is not known yet, so a restore cannot detect a wrong address: save again after the first backup")
			}
			for _, name := range slices.Sorted(maps.Keys(t.Entries)) {
				if referencePattern.MatchString(name + "=" + string(t.Entries[name])) {
					m.printf("warning: %s of %s refers to a secret in another place: back that up yourself", name, t.Name)
				}
			}
		}
	}
}
