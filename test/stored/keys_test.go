package stored

import (
	"bytes"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/auth/kms/provider"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/cli/keybundle"
	"github.com/tarn-csi/tarn/pkg/cli/keyexport"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/authority"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/keysave"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/member"
	"github.com/tarn-csi/tarn/pkg/fleet/machines/store"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// startKMS runs Tarn's provider on the stored key file.
func (f fixture) startKMS() *kms.Client {
	server, socket := must(provider.NewServer(f.private("kms.keys"), quiet.Logger())), f.path("kms")
	listener, ended := must(net.Listen("unix", socket)), make(chan error)
	go func() { ended <- server.Serve(listener) }()
	client := must(kms.New(kms.Config{Name: "local", Socket: socket, Timeout: time.Minute}))
	f.Cleanup(func() {
		server.Stop()
		rig.Must(f, <-ended)
		rig.Must(f, client.Close())
	})
	return client
}

func (f fixture) unwrap(client *kms.Client, d zfs.Dataset) []byte {
	w := must(record.ReadKey(d)).Current
	return must(client.Unwrap(f.Context(), kms.Wrapped{KeyID: w.KeyID, Ciphertext: w.Ciphertext, Annotations: w.Annotations}))
}

func TestPasswordsAreRead(t *testing.T) {
	since(t, "0.1.0", func(f fixture) {
		f.same("master key", must(chap.ReadKey(f.private("state/master.key"))).Hex(), f.read("state/master.key"))
		got, _, err := chap.Store{Dir: f.path("state/chap")}.Get(f.uuid(block), "worker-1")
		rig.Must(f, err)
		f.same("credentials", []string{got.User, got.Password}, []string{"dummy-user", password})
	})
}

func TestAnExportedKeyUnwraps(t *testing.T) {
	since(t, "0.2.0", func(f fixture) {
		list := must(keyexport.Read(f.path("wrapped-keys.json")))
		if len(list) != 1 {
			f.Fatalf("the export has %+v", list)
		}
		const id, name = "tank/pvc-secret", "tank/csi/pvc-secret"
		f.same("volume", []string{list[0].Volume, list[0].UUID}, []string{id, f.uuid(id)})
		exported := zfs.NewDataset(name, map[string]zfs.Property{"tarn:key": {Value: list[0].Properties["tarn:key"], Source: "local"}})
		client := f.startKMS()
		key := f.unwrap(client, exported)
		f.same("length", len(key), 32)
		f.same("key", key, f.unwrap(client, zfs.NewDataset(name, f.datasets()[name])))
	})
}

func TestSavedKeysMatchTheirHost(t *testing.T) {
	since(t, "0.4.0", func(f fixture) {
		saved := must(keybundle.Read(strings.NewReader("dummy-passphrase\n" + f.read("saved-keys.age"))))
		host := saved.Hosts["storage-1"]
		f.same("master key", saved.MasterKey, f.read("state/master.key"))
		f.same("KMS keys", must(provider.KeyIDs(string(host.KMSKeys))), must(provider.KeyIDs(f.read("kms.keys"))))
		if len(host.Targets) != 1 {
			f.Fatalf("the keys have %d targets", len(host.Targets))
		}
		target := host.Targets[0]
		f.same("target", []string{target.Name, target.Repository, string(bytes.TrimSpace(target.File))},
			[]string{"offsite", "/srv/stored/repository", "RESTIC_PASSWORD=" + password})

		id := must(member.Open(config.Config{StateDir: f.path("state")}, &certs.Source{}))
		f.same("identity", []string{id.Subject().Role, id.Subject().Name}, []string{certs.Host, "storage-1"})
		holder := authority.New(authority.Config{Role: certs.Host, Name: "storage-1", Identity: id, CA: store.File(f.path("state/authority.json")), Log: quiet.Logger()})
		inBundle, onHost := keysave.Keys{}, keysave.Keys{}
		rig.Must(f, authority.AddSavedCA(inBundle, saved.Authority))
		rig.Must(f, authority.AddSavedCA(onHost, must(holder.Export(f.Context()))))
		if f.same("CA", slices.Sorted(maps.Keys(inBundle)), slices.Sorted(maps.Keys(onHost))); len(onHost) == 0 {
			f.Error("the host has no CA")
		}
	})
}
