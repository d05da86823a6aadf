package controller

import (
	"github.com/tarn-csi/tarn/pkg/controller/class"
)

// withProtocol returns a copy of c that uses the given protocol. If the request does not
// allow that protocol, c is returned unchanged. Callers use it to match a content source or
// an existing volume.
func (c creation) withProtocol(protocol string) creation {
	for _, v := range c.allowed {
		if v.Params.Protocol == protocol {
			c.Variant = v
			c.caps = class.CanonicalCaps(v.Params, c.request.Capabilities)
		}
	}
	return c
}
