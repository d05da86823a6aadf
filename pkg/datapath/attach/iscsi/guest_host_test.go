//go:build guest

package iscsi

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// The test takes the place of iscsid.socket, whose service fails without the file.
func TestGuestLoginNamesTheMissingInitiatorName(t *testing.T) {
	const file = "/" + nameFile
	services := os.Getenv("TARN_TREE") + "/hack/vm/services"
	realhost.Sh(t, services, "stop", "iscsi")
	t.Cleanup(func() { realhost.Sh(t, services, "start", "iscsi") })
	socket, err := net.Listen("unix", iscsidSocket)
	if err := errors.Join(err, os.Rename(file, file+".away")); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := errors.Join(socket.Close(), os.Rename(file+".away", file)); err != nil {
			t.Error(err)
		}
	})
	go func() {
		for conn, err := socket.Accept(); err == nil; conn, err = socket.Accept() {
			_, _ = conn.Read(make([]byte, 1)) // iscsiadm's error does not depend on the result
			_ = conn.Close()
		}
	}()
	target := testTarget()
	target.Portals, target.Initiator = []string{portal4}, guestInitiator
	_, err = guestAttacher(io.Discard).Attach(guestContext(t), target, nil)
	if got := fmt.Sprint(err); !strings.Contains(got, "daemon died") || !strings.Contains(got, file+" is missing") {
		t.Errorf("got %v", err)
	}
	t.Log(err)
}
