package localmount

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestOptions(t *testing.T) {
	for options, want := range map[string]int{
		"nfsvers=4.2 hard nconnect=4 sec=sys": 0,
		"noexec nosuid exec":                  unix.MOUNT_ATTR_NOSUID,
		"noatime strictatime":                 unix.MOUNT_ATTR_STRICTATIME,
		"rw ro":                               unix.MOUNT_ATTR_RDONLY,
	} {
		if got, err := flagsOf(strings.Fields(options)); got != want || err != nil {
			t.Errorf("%s: got %#x and %v, want %#x", options, got, err, want)
		}
	}
	for _, option := range []string{"sync", "noac", "sec=secret", "X-mount.subdir=secret", "ro=secret"} {
		if err := CheckOptions([]string{"hard", option}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v", option, err)
		}
	}
}
