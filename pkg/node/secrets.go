package node

import (
	"crypto/sha256"
	"encoding/hex"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// SecretStore keeps the credentials of the CHAP mode "secrets". The orchestrator sends them only to Stage, but
// Publish needs them too when it renews a stage. It is implemented by chap.Store.
type SecretStore interface {
	Put(key, node string, c chap.Credentials) error
	// Get returns false if no credentials are stored.
	Get(key, node string) (chap.Credentials, bool, error)
	// Remove succeeds if no credentials are stored.
	Remove(key, node string) error
}

// restageAdvice makes the orchestrator send the secrets again.
const restageAdvice = "restart the kubelet of this node, or unstage and stage the volume"

// secretKey has the form of a UUID. It is not the serial, because a replacement gives the volume another disk.
func secretKey(r *stagerecord.Stage) string {
	sum := sha256.Sum256([]byte(r.VolumeID + "\x00" + r.StagingPath))
	return hex.EncodeToString(sum[:16])
}

func (s *Service) keepSecrets(stage *stageOp) error {
	if s.secrets == nil || stage.chap != volume.CHAPSecrets {
		return nil
	}
	return s.secrets.Put(secretKey(&stage.Stage), s.id.Name, *stage.credentials)
}

// renewalCredentials is like credentials, but falls back to the secrets of the last Stage call.
func (s *Service) renewalCredentials(stage *stageOp, secrets map[string]string) (*chap.Credentials, error) {
	if stage.chap != volume.CHAPSecrets || len(secrets) > 0 || s.secrets == nil {
		return s.credentials(stage, secrets)
	}
	kept, isKept, err := s.secrets.Get(secretKey(&stage.Stage), s.id.Name)
	if err == nil && !isKept {
		err = fault.New(fault.Precondition, "volume %s must be staged again, which needs its CHAP secret: %s", stage.VolumeID, restageAdvice)
	}
	return &kept, err
}

// removeStage removes the record of a stage last, so that a retry finds its secrets.
func (s *Service) removeStage(r *stagerecord.Stage) error {
	if s.secrets != nil && r.Kind() == volume.Disk {
		if err := s.secrets.Remove(secretKey(r), s.id.Name); err != nil {
			return err
		}
	}
	return s.records.RemoveStage(r)
}
