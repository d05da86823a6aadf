package nfs

import (
	"strings"
	"testing"
)

func TestCanForward(t *testing.T) {
	for want, list := range map[bool]string{
		true:  "noatime vers=4 nfsvers=4.1 v4.2 vers=4,minorversion=1 proto=tcp6 nconnect=4 sec=sys xprtsec=none",
		false: "vers=3 noatime,nfsvers=4.0 v3 v4.0 vers=4,minorversion=0 proto=rdma rdma xprtsec=tls sec=krb5p",
	} {
		for option := range strings.FieldsSeq(list) {
			if got := CanForward(Options([]string{option})); got != want {
				t.Errorf("%s: got %v", option, got)
			}
		}
	}
}
