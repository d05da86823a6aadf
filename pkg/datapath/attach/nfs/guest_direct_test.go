//go:build guest && long

package nfs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/test/lab/realhost"
)

// describe mounts the share, and returns its line of the mount table without the IDs.
func (c client) describe(server, options string) string {
	c.t.Helper()
	ctx := within(c.t, time.Minute)
	dir, err := c.mount(ctx, server, strings.Fields(options)...)
	mounts, tableErr := c.m.At(ctx, dir)
	if err := errors.Join(err, tableErr, c.m.Unmount(ctx, dir)); err != nil {
		c.t.Fatalf("%s %s: %v", server, options, err)
	}
	// NFS 4.1 does not use clientaddr, and the kernel may keep another address of the same server.
	super := slices.DeleteFunc(mounts[0].SuperOptions, func(o string) bool { return strings.Contains(o, "addr=") || strings.HasPrefix(o, "proto=") })
	return fmt.Sprint(mounts[0].Source, mounts[0].FSType, mounts[0].Options, super)
}

// A node without any program gets the same mounts as a node with mount.nfs.
func TestGuestMountsMatchThoseOfTheHostsPrograms(t *testing.T) {
	c, want := newClient(t), map[[2]string]string{
		{"127.0.0.1", `nfsvers=4 noatime nosuid sync rsize=65536 nolock intr _netdev defaults retry=1 context="a:b:c:s0:c1,c2"`}: "",
		{"::1", "vers=4 minorversion=1 ro noac proto=tcp6"}:                                                                      "",
		{"localhost", "v4.1 soft timeo=50 odd sloppy"}:                                                                           "",
	}
	for key := range want {
		want[key] = c.describe(key[0], key[1])
	}
	t.Setenv("PATH", "")
	for key := range want {
		if got := c.describe(key[0], key[1]); got != want[key] {
			t.Errorf("%s:\n got %s\nwant %s", key, got, want[key])
		}
	}
	for _, refused := range []struct {
		source, option, words string
		kind                  error
	}{
		{"127.0.0.1:/tarnnfs/other", "hard", "does not export", fault.Precondition},
		{"127.0.0.1:" + share, "nfsver=4.1", `nfs has no mount option "nfsver"`, fault.Precondition},
		{"127.0.0.1:" + share, "port=2050", "connection refused", fault.Unavailable},
	} {
		_, err := c.m.Mount(within(t, time.Minute), refused.source, t.TempDir(), "nfs", nil, Options([]string{refused.option}))
		if !errors.Is(err, refused.kind) || !strings.Contains(err.Error(), refused.words) {
			t.Errorf("%+v: %v", refused, err)
		}
	}
}

// A dead server blocks only the child that makes the system call.
func TestGuestDeadServerWithoutShellTools(t *testing.T) {
	realhost.HideShellTools(t)
	c := newClient(t)
	dir, err := c.mount(within(t, time.Minute), "127.0.0.1")
	if err != nil {
		t.Fatal(err)
	}
	defer realhost.Silence(t, "127.0.0.1")()
	begin := time.Now()
	if _, err := c.m.Mount(within(t, 3*time.Second), "127.0.0.1:"+share, t.TempDir(), "nfs", Options(nil), nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("mount: %v", err)
	}
	if err := c.m.Unmount(within(t, 15*time.Second), dir); err != nil {
		t.Errorf("unmount: %v", err)
	}
	if took := time.Since(begin); took > 30*time.Second {
		t.Errorf("the calls took %s", took)
	}
}
