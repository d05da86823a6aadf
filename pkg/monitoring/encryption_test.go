package monitoring

import (
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

func twoPlugins() []kms.Status {
	return []kms.Status{{Name: "local", KeyID: "2", LastGood: time.Now().Add(-time.Hour)}, {Name: "vault", Err: errors.New("sealed " + hostile)}}
}

func encryptedHost() Sources {
	list := []report.Volume{pageSeen("a"), pageSeen("b"), pageSeen("c"), pageSeen("plain")}
	for i, id := range []string{"1", "2", "2"} {
		list[i].KMS, list[i].KeyID, list[i].Locked = "local", id, i > 0
	}
	list[2].PublishedTo = nil
	s := sources(list...)
	s.KMS = twoPlugins
	return s
}

func TestEncryptionMetrics(t *testing.T) {
	const two = "key_id_hash=sha256:d4735e3a265e16eee03f59718b9b5d03019c07d8b6c51f90da3a666eec13ab35"
	m := NewMetrics("v1")
	m.Register(encryptedHost())
	got := samples(t, m)
	want(t, got, map[string]float64{
		"tarn_kms_healthy kms=local": 1, "tarn_kms_healthy kms=vault": 0,
		"tarn_kms_key_info " + two + " kms=local":                1,
		"tarn_encrypted_volumes " + two + " kms=local pool=tank": 2,
		"tarn_locked_volumes pool=tank published=true":           1,
		"tarn_locked_volumes pool=tank published=false":          1,
	})
	if got["tarn_kms_status_age_seconds kms=local"] < 3600 || got["tarn_kms_status_age_seconds kms=vault"] <= 0 {
		t.Errorf("wrong age of a status: %v", got)
	}
}

func TestPageShowsEncryption(t *testing.T) {
	page := get(t, encryptedHost(), http.MethodGet, "/").Body.String()
	for _, text := range []string{`<td class="n">3</td><td class="n">1</td><td class="n">2</td>`, "sealed &lt;", "encrypted by local, locked"} {
		if !strings.Contains(page, text) {
			t.Errorf("the page lacks %q", text)
		}
	}
	if strings.Contains(get(t, sources(), http.MethodGet, "/").Body.String(), "KMS") {
		t.Error("the page mentions a KMS, but none is configured")
	}
}
