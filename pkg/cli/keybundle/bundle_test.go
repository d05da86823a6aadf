package keybundle

import (
	"bytes"
	"encoding/json"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"
	"filippo.io/age/armor"
)

const firstFormat = `{"format": "tarn-keys/1", "later": 1, "authority": {}, "hosts": {"a": {"targets": [{"name": "far", "entries": {"ca.crt": "YQ=="}}]}}}`

// seal encrypts with little work. It then replaces the work factor in the header.
func seal(t testing.TB, content, factor string) string {
	recipient, err := age.NewScryptRecipient(passphrase)
	check(t, err)
	recipient.SetWorkFactor(1)
	var binary, text strings.Builder
	w, err := age.Encrypt(&binary, recipient)
	check(t, err)
	io.WriteString(w, content)
	check(t, w.Close())
	w = armor.NewWriter(&text)
	io.WriteString(w, strings.Replace(binary.String(), " 1\n", " "+factor+"\n", 1))
	check(t, w.Close())
	return text.String()
}

func TestSaveWritesWhatItHasAndNamesTheRest(t *testing.T) {
	s := newHost(t)
	s.write("near.env", "RESTIC_PASSWORD_FILE=/password")
	var file bytes.Buffer
	mentions(t, s.open().Save(t.Context(), &file, passphrase), "master.key does not exist", "backup target far", "the KMS keys of this host")
	mentions(t, s.output, "saved the backup target near", "warning: RESTIC_PASSWORD_FILE")
	b, err := Read(strings.NewReader(passphrase + "\n" + file.String()))
	if check(t, err); len(b.Missing) != 3 || len(b.Hosts[""].Targets) != 1 {
		t.Errorf("%+v", b)
	}
	if missing := s.withKeys("1").save().Missing; missing != nil {
		t.Error(missing)
	}
}

func TestPassphraseIsTheFirstLine(t *testing.T) {
	file := seal(t, firstFormat, "1")
	for _, text := range []string{passphrase, passphrase + "\nnote\n", "\ufeff" + passphrase + " \r\n"} {
		if got, err := ReadPassphrase(strings.NewReader(text)); got != passphrase {
			t.Errorf("%q: %q, %v", text, got, err)
		}
		_, err := Read(strings.NewReader(text + strings.ReplaceAll(file, "\n", "\r\n")))
		check(t, err)
	}
	for _, text := range []string{"", "elevenrunés\n", file, strings.Repeat("x", 5000)} {
		if _, err := ReadPassphrase(strings.NewReader(text)); err == nil {
			t.Errorf("%.20q is accepted", text)
		}
	}
}

func TestBadInputIsExplained(t *testing.T) {
	file := seal(t, firstFormat, "1")
	with := func(old, other string) string {
		return passphrase + seal(t, strings.Replace(firstFormat, old, other, 1), "1")
	}
	for _, c := range [][2]string{
		{file, "lacks the passphrase"},
		{file + passphrase, "lacks the passphrase"},
		{passphrase, "or the saved keys"},
		{"x" + passphrase + file, "passphrase is wrong"},
		{passphrase + file[:len(file)-60], "undamaged copy"},
		{passphrase + file + passphrase, "undamaged copy"},
		{passphrase + seal(t, firstFormat, "19"), "work factor too large"},
		{with("/1", "/2"), "unknown format"},
		{with(`"later": 1`, `"masterKey": "1"`), "hexadecimal"},
		{with("ca.crt", "../a"), "invalid entry"},
	} {
		_, err := Read(strings.NewReader(c[0]))
		if mentions(t, err, c[1]); err != nil && strings.Contains(err.Error(), passphrase) {
			t.Errorf("the error has the passphrase: %v", err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(firstFormat))
	f.Fuzz(func(t *testing.T, text []byte) {
		b, err := parse(text)
		if err != nil {
			return
		}
		for id, h := range b.Hosts {
			b.check(id, h)
			for _, target := range h.Targets {
				for name := range target.Entries {
					if filepath.Dir(filepath.Join("/a/b", name)) != "/a/b" {
						t.Errorf("the entry %q leaves its directory", name)
					}
				}
			}
		}
		if b.Authority != nil && !json.Valid(b.Authority) {
			t.Errorf("the CA cannot be sent to the daemon: %q", b.Authority)
		}
	})
}
