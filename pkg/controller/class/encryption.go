package class

import (
	"cmp"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
)

// The values of parameter relock.
const (
	relockNever       = "never"
	relockOnUnpublish = "onUnpublish"
)

// Encryption contains the parameters of a volume that has a wrapped key. Volumes that share a
// key have the same values. A volume that only inherits the encryption of its parent dataset
// has the zero value.
type Encryption struct {
	Encrypted bool
	// KMS is the name of the KMS that wraps the key. If a request omits the name, the creation of
	// the volume sets the default.
	KMS string
	// Relock is true if the key is loaded only while a volume needs it.
	Relock bool
}

func normalizeEncryption(key, value string) string {
	on, isBool := input.Bool(value)
	switch {
	case key == "relock" && on:
		return relockOnUnpublish
	case key == "relock" && isBool:
		return relockNever
	case key == "relock":
		return input.Key(value, []string{relockNever, relockOnUnpublish})
	case input.Word(value) == "aes-256-gcm": // the cipher that ZFS selects for "on"
		return "on"
	case !isBool:
		return value
	case on:
		return "on"
	}
	return "off"
}

func (e *Encryption) setEncryption(key, value string) error {
	switch key {
	case "encryption":
		if e.Encrypted = value == "on"; !e.Encrypted && value != "off" {
			return InvalidParam(key, value, "on or off; the only cipher is aes-256-gcm")
		}
	case "relock":
		if e.Relock = value == relockOnUnpublish; !e.Relock && value != relockNever {
			return InvalidParam(key, value, "never or onUnpublish")
		}
	default:
		if e.KMS = value; value == "" {
			return InvalidParam(key, value, "the name of a KMS")
		}
	}
	return nil
}

// checkEncryption rejects the parameters kms and relock unless encryption is on.
func (e Encryption) checkEncryption() error {
	if !e.Encrypted && e != (Encryption{}) {
		return fault.New(fault.Invalid, `the parameters kms and relock apply only to encrypted volumes: add encryption: "on", or remove them`)
	}
	return nil
}

// storeEncryption adds the parameters that differ from their defaults to m.
func (e Encryption) storeEncryption(m map[string]string) {
	if e.Encrypted {
		m["encryption"], m["kms"] = "on", e.KMS
	}
	if e.Relock {
		m["relock"] = relockOnUnpublish
	}
}

// inheritEncryption takes the encryption parameters that a request omits from the source
// volume. A copy of an encrypted volume is therefore encrypted unless the request turns
// encryption off.
func (e *Encryption) inheritEncryption(from Encryption, given map[string]string) {
	if given["encryption"] == "" {
		e.Encrypted = from.Encrypted
	}
	if !e.Encrypted {
		return
	}
	e.KMS = cmp.Or(given["kms"], from.KMS)
	if given["relock"] == "" {
		e.Relock = from.Relock
	}
}
