package app

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/router/hosts"
)

func TestFirstPoolWithAKeyConfirmsTheRoutersKey(t *testing.T) {
	keyed := &hosts.Host{Reports: []directory.Report{{Identity: map[string]string{config.IdentityMasterKey: "1"}}}}
	kinds := map[string]hosts.Pool{"down": {}, "nfs": {Host: &hosts.Host{}}, "same": {Host: keyed}, "other": {Host: keyed, KeyErr: errors.New("another key")}}
	for words, want := range map[string]string{
		"same other": "<nil>", "down same": "<nil>", "nfs": "<nil>", "nfs other same": "another key", "down nfs": "has confirmed",
	} {
		var pools []hosts.Pool
		for word := range strings.FieldsSeq(words) {
			pools = append(pools, kinds[word])
		}
		if err := checkRoutedKey(pools); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", words, err, want)
		}
	}
}

func TestOnlyRoutersShareTheirSecret(t *testing.T) {
	dir := t.TempDir()
	if err := certs.Create(dir, nil); err != nil {
		t.Fatal(err)
	}
	var secrets []string
	for _, role := range []string{certs.RouterDir, certs.RouterDir, certs.NodeDir} {
		files, err := certs.Open(dir+"/"+role, quiet.Logger())
		if err != nil {
			t.Fatal(err)
		}
		secret, err := routedKeys{tlsFiles: files}.SharedSecret()
		if err := errors.Join(err, files.Close()); err != nil {
			t.Fatal(err)
		}
		secrets = append(secrets, secret.Hex())
	}
	if secrets[0] != secrets[1] || secrets[0] == secrets[2] {
		t.Errorf("two routers and a node have the secrets %q", secrets)
	}
}
