package controller

import (
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/class"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// checkSharedKey returns an error if a linked clone of o cannot have the given parameters.
func (o *origin) checkSharedKey(e class.Encryption) error {
	var difference string
	switch from := o.params.Encryption; {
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
	case !c.Params.Encrypted || c.cfg.KMS.Find(c.Params.KMS) != nil:
	case len(names) == 0:
		return c, fault.New(fault.Invalid, "cannot encrypt volume %s: no KMS is configured; add one under kms in the controller's configuration", c.id)
	case c.Params.KMS == "" && len(names) == 1:
		c.Params.KMS = names[0]
	case c.Params.KMS == "":
		return c, fault.New(fault.Invalid, "parameter kms is required because more than one KMS is configured: choose one of %s", strings.Join(names, ", "))
	default:
		return c, class.InvalidParam("kms", c.Params.KMS, "the name of a configured KMS: "+strings.Join(names, ", "))
	}
	return c, nil
}
