package join

import (
	"bytes"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
)

type entries = map[string][]byte

var (
	ownKey     = chap.Key(bytes.Repeat([]byte{1}, chap.KeySize))
	clusterKey = chap.Key(bytes.Repeat([]byte{2}, chap.KeySize))
	keySecret  = entries{masterKeyEntry: []byte(clusterKey.Hex() + "\n")}
)

// certSecret returns a certificate of a new CA.
func certSecret(t testing.TB, role string) entries {
	dir, data := t.TempDir(), entries{}
	must(t, certs.Create(dir, nil))
	for _, name := range certFiles {
		text, err := os.ReadFile(filepath.Join(dir, role, name))
		must(t, err)
		data[name] = text
	}
	return data
}

func secretText(data entries) string {
	text, _ := json.Marshal(map[string]any{"kind": "Secret", "data": data})
	return string(text)
}

func listText(secrets ...entries) string {
	text := "kind: List\nitems:\n"
	for _, data := range secrets {
		text += "- " + secretText(data) + "\n"
	}
	return text
}

func TestReadSecretsAcceptsAnyGrouping(t *testing.T) {
	all, random := certSecret(t, certs.HostDir), rand.New(rand.NewPCG(1, 2))
	maps.Copy(all, keySecret)
	for range 50 {
		parts := []entries{{"other": []byte("a")}, {"other": []byte("b")}, {}}
		for _, name := range append([]string{masterKeyEntry, certs.CAFile}, certFiles...) {
			parts[random.IntN(len(parts))][name] = all[name]
		}
		split := random.IntN(len(parts) + 1)
		text := listText(parts[:split]...)
		for _, data := range parts[split:] {
			text += "---\n" + secretText(data) + "\n"
		}
		if s, err := ReadSecrets(strings.NewReader(text)); err != nil || !maps.EqualFunc(s.entries, all, bytes.Equal) || !bytes.Equal(s.master, clusterKey) {
			t.Fatalf("%v:\n%s", err, text)
		}
	}
}

func TestReadSecretsNamesTheFault(t *testing.T) {
	valid, node := certSecret(t, certs.HostDir), certSecret(t, certs.NodeDir)
	with := func(name string, value []byte) string {
		data := maps.Clone(valid)
		data[name] = value
		return secretText(data)
	}
	for want, input := range map[string]string{
		"no entry ca.crt":        "",
		"no entry tls.key":       with(certs.KeyFile, nil),
		"not a list of Secrets":  "sentinel",
		"not base64":             "data: {tls.key: sentinel!}",
		"two different entries":  listText(valid, node),
		"not a valid pair":       with(certs.KeyFile, node[certs.KeyFile]),
		"not for a storage host": secretText(node),
		"cannot trust":           with(certs.CAFile, node[certs.CAFile]),
		"not a master key":       with(masterKeyEntry, []byte("sentinel")),
	} {
		if _, err := ReadSecrets(strings.NewReader(input)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "sentinel") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzReadSecrets(f *testing.F) {
	f.Add(listText(certSecret(f, certs.HostDir), keySecret))
	f.Add("items: [null, {data: {master.key: AA==}}]\n---\n")
	f.Fuzz(func(t *testing.T, input string) {
		s, err := ReadSecrets(strings.NewReader(input))
		if err == nil && (s.leaf == nil || s.master != nil && len(s.master) != chap.KeySize) {
			t.Error("incomplete secrets were accepted")
		}
	})
}
