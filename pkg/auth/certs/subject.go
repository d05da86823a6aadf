package certs

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"strconv"
)

// The roles of a machine.
const (
	Host   = "host"
	Node   = "node"
	Router = "router"
	// Holder is the role in which a machine with the CA's key calls the others.
	Holder = "holder"
)

// machineMark is the organization in a machine's certificate. It is also the TLS server name with which
// a client asks a host of 0.6.0 for that certificate.
const machineMark = "tarn-machine"

// Subject identifies the machine that owns a certificate.
type Subject struct {
	Role string `json:"role"`
	Name string `json:"name"`
	// Epoch separates the certificates of a name from those that were issued before its removal.
	Epoch int64 `json:"epoch,omitempty"`
}

// SubjectOf returns false for a certificate that belongs to no machine.
func SubjectOf(leaf *x509.Certificate) (Subject, bool) {
	s := leaf.Subject
	epoch, err := strconv.ParseInt(s.SerialNumber, 10, 64)
	if err != nil || !slices.Equal(s.Organization, []string{machineMark}) || len(s.OrganizationalUnit) != 1 {
		return Subject{}, false
	}
	return Subject{s.OrganizationalUnit[0], s.CommonName, epoch}, true
}

func (s Subject) name() pkix.Name {
	return pkix.Name{CommonName: s.Name, Organization: []string{machineMark}, OrganizationalUnit: []string{s.Role}, SerialNumber: strconv.FormatInt(s.Epoch, 10)}
}

// leafTemplate returns the usages and names of a role.
func leafTemplate(role string) *x509.Certificate {
	leaf := &x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	switch role {
	case Host:
		leaf.ExtKeyUsage = append(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	case Router, Holder:
		leaf.DNSNames = []string{"tarn-router"} // a host of 0.6.0 recognizes a router by this name
	}
	return leaf
}
