package controller

import (
	"cmp"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// The values of parameter relock.
const (
	relockNever       = "never"
	relockOnUnpublish = "onUnpublish"
)

// encryption contains the parameters of a volume that has a wrapped key. Volumes that share a
// key have the same values. A volume that only inherits the encryption of its parent dataset
// has the zero value.
type encryption struct {
	Encrypted bool
	// KMS is the name of the KMS that wraps the key. If a request omits the name, withKMS sets the
	// default.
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

func (e *encryption) setEncryption(key, value string) error {
	switch key {
	case "encryption":
		if e.Encrypted = value == "on"; !e.Encrypted && value != "off" {
			return invalidParam(key, value, "on or off; the only cipher is aes-256-gcm")
		}
	case "relock":
		if e.Relock = value == relockOnUnpublish; !e.Relock && value != relockNever {
			return invalidParam(key, value, "never or onUnpublish")
		}
	default:
		if e.KMS = value; value == "" {
			return invalidParam(key, value, "the name of a KMS")
		}
	}
	return nil
}

// checkEncryption rejects the parameters kms and relock unless encryption is on.
func (e encryption) checkEncryption() error {
	if !e.Encrypted && e != (encryption{}) {
		return fault.New(fault.Invalid, `the parameters kms and relock apply only to encrypted volumes: add encryption: "on", or remove them`)
	}
	return nil
}

// storeEncryption adds the parameters that differ from their defaults to m.
func (e encryption) storeEncryption(m map[string]string) {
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
func (e *encryption) inheritEncryption(from encryption, given map[string]string) {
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

// checkSharedKey returns an error if a linked clone of o cannot have the given parameters.
func (o *origin) checkSharedKey(e encryption) error {
	var difference string
	switch from := o.params.encryption; {
	case e == from:
		return nil
	case !from.Encrypted:
		difference = "parameter encryption is on, but " + o.label + " has no key of its own"
	case !e.Encrypted:
		difference = "parameter encryption is off, but " + o.label + " is encrypted"
	case e.KMS != from.KMS:
		difference = "parameter kms is " + volume.Printable(e.KMS) + ", but " + o.label + " uses " + from.KMS
	default:
		difference = "parameter relock differs from that of " + o.label
	}
	return fault.New(fault.Invalid, "%s: a linked clone shares the encryption of its source; remove the parameter, or use cloneMode full to copy the data", difference)
}

// withKMS checks that the KMS of a new encrypted volume is configured. If the request names no
// KMS and exactly one is configured, the returned copy of c uses that KMS.
func (c creation) withKMS() (creation, error) {
	names := c.cfg.KMS.Names()
	switch {
	case !c.params.Encrypted || c.cfg.KMS.Find(c.params.KMS) != nil:
	case len(names) == 0:
		return c, fault.New(fault.Invalid, "cannot encrypt volume %s: no KMS is configured; add one under kms in the controller's configuration", c.id)
	case c.params.KMS == "" && len(names) == 1:
		c.params.KMS = names[0]
	case c.params.KMS == "":
		return c, fault.New(fault.Invalid, "parameter kms is required because more than one KMS is configured: choose one of %s", strings.Join(names, ", "))
	default:
		return c, invalidParam("kms", c.params.KMS, "the name of a configured KMS: "+strings.Join(names, ", "))
	}
	return c, nil
}
