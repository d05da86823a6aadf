package chap_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

func TestKeyFilesAsEditorsSaveThem(t *testing.T) {
	key := strings.Repeat("0f", chap.KeySize)
	wide := strings.Join(strings.Split(key+"\r\n", ""), "\x00")
	for content, refusal := range map[string]string{
		"\ufeff" + key + "\r\n": "", "\xff\xfe" + wide + "\x00": "", "\xfe\xff\x00" + wide: "", strings.ToUpper(key): "",
		"\xff\xfe" + wide: "UTF-8", "": "tarn key", key + strings.Repeat("\n", 64<<10): "limit of 64 KiB",
	} {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := chap.ReadKey(path)
		if refusal == "" && got.Hex() != key || refusal != "" && (fault.Kind(err) != fault.Invalid || !strings.Contains(err.Error(), refusal)) {
			t.Errorf("%.20q: %v", content, err)
		}
	}
}

func TestSecretsAsPeopleWriteThem(t *testing.T) {
	got, err := chap.FromSecrets(map[string]string{user: " u\r\n", password: "p\n", mutualUser: "\n"})
	if err != nil || got != (chap.Credentials{User: "u", Password: "p"}) {
		t.Errorf("surrounding white space: %v", err)
	}
	for value, want := range map[string]string{"sentinel\n": "different passwords", "sentinel x": "blanks"} {
		_, err := chap.FromSecrets(map[string]string{user: "u", password: "sentinel", mutualUser: "m", mutualPassword: value})
		if fault.Kind(err) != fault.Invalid || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), mutualPassword) || strings.Contains(err.Error(), "sentinel") {
			t.Errorf("%q: %v", value, err)
		}
	}
}
