package monitoring

import (
	"crypto/sha256"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
	"github.com/tarn-csi/tarn/pkg/controller/report"
)

var (
	kmsHealthy       = desc("tarn_kms_healthy", "1 if the KMS plugin is healthy.", "kms")
	kmsStatusAge     = desc("tarn_kms_status_age_seconds", "Time since the last good status of the KMS plugin, or since startup if there was none.", "kms")
	kmsKey           = desc("tarn_kms_key_info", "Always 1. The labels identify the current key of the KMS.", "kms", "key_id_hash")
	encryptedVolumes = desc("tarn_encrypted_volumes", "Volumes whose key is wrapped by this key of the KMS.", "pool", "kms", "key_id_hash")
	lockedVolumes    = desc("tarn_locked_volumes", "Volumes whose encryption key is not loaded.", "pool", "published")
)

var processStart = time.Now()

// keyIDHash returns the label for a key ID. kube-apiserver's metrics use the same form.
func keyIDHash(id string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(id))) }

func (s sink) plugins(list []kms.Status) {
	for _, k := range list {
		s.gauge(kmsHealthy, boolValue(k.Err == nil), k.Name)
		since := processStart
		if !k.LastGood.IsZero() {
			since = k.LastGood
			s.gauge(kmsKey, 1, k.Name, keyIDHash(k.KeyID))
		}
		s.gauge(kmsStatusAge, secondsSince(since), k.Name)
	}
}

func (s sink) encryption(p report.Pool) {
	byKey := map[[2]string]int{}
	locked := map[bool]int{false: 0, true: 0}
	for _, v := range p.Volumes {
		if v.KMS != "" {
			byKey[[2]string{v.KMS, v.KeyID}]++
		}
		if v.Locked {
			locked[v.Published()]++
		}
	}
	for key, n := range byKey {
		s.gauge(encryptedVolumes, float64(n), p.Name, key[0], keyIDHash(key[1]))
	}
	for published, n := range locked {
		s.gauge(lockedVolumes, float64(n), p.Name, fmt.Sprint(published))
	}
}

// kmsRow is one KMS on the status page.
type kmsRow struct {
	kms.Status
	Volumes, Outdated, Locked int
}

func newKMSRows(list []kms.Status, pools []report.Pool) []kmsRow {
	var rows []kmsRow
	for _, k := range list {
		row := kmsRow{Status: k}
		for _, p := range pools {
			for _, v := range p.Volumes {
				row.count(v)
			}
		}
		rows = append(rows, row)
	}
	return rows
}

func (r *kmsRow) count(v report.Volume) {
	if v.KMS != r.Name {
		return
	}
	r.Volumes++
	if r.KeyID != "" && v.KeyID != r.KeyID {
		r.Outdated++
	}
	if v.Locked {
		r.Locked++
	}
}
