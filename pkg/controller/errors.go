package controller

import (
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// protocolDisabledError returns the error for a volume whose protocol is disabled. The
// subject argument describes the volume and starts the message.
func protocolDisabledError(subject, protocol string) error {
	return fault.New(fault.Precondition, "%s needs protocol %s, which is disabled: start tarn with --protocols %s", subject, protocol, protocol)
}
