package direct

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/base/distro"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/linux/mount/kernel"
)

// fakeNode records the calls of mount(2). They fail with the errors in results, and then succeed.
type fakeNode struct {
	selinux bool
	results []error
	calls   []kernel.Mount
}

func (n *fakeNode) mount(source, fsType, options string) error {
	m := Mounter{
		hasSELinux: func() bool { return n.selinux },
		mount: func(_ context.Context, call kernel.Mount) error {
			if n.calls = append(n.calls, call); len(n.calls) <= len(n.results) {
				return n.results[len(n.calls)-1]
			}
			return nil
		},
		lookup: func(_ context.Context, network, host string) ([]netip.Addr, error) {
			if host != "nas.example" {
				return nil, errors.New("no such host")
			}
			v6, v4 := netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("::ffff:192.0.2.1")
			return map[string][]netip.Addr{"ip": {v6, v4}, "ip4": {v4}, "ip6": {v6}}[network], nil
		},
	}
	return m.Mount(context.Background(), source, "/target", fsType, nil, []string{options})
}

func (n *fakeNode) data() string {
	var list []string
	for _, call := range n.calls {
		list = append(list, call.Data)
	}
	return strings.Join(list, " ")
}

func TestOptionsOfADisk(t *testing.T) {
	const label = `context="system_u:object_r:container_file_t:s0:c1,c2"`
	for _, c := range []struct {
		options string
		selinux bool
		flags   int
		data    string
	}{
		{"ro,nouuid", false, unix.MS_RDONLY, "nouuid"},
		{" noatime, discard ,errors = remount-ro", false, unix.MS_NOATIME, "discard,errors=remount-ro"},
		{"nosuid,nodev,noexec,exec,sync,lazytime", false, unix.MS_NOSUID | unix.MS_NODEV | unix.MS_SYNCHRONOUS | unix.MS_LAZYTIME, ""},
		{"ro,defaults,_netdev,nofail,noauto,x-systemd.automount,X-mount.mkdir,comment=a", false, unix.MS_RDONLY, ""},
		{"user,exec,user_xattr", false, unix.MS_NOSUID | unix.MS_NODEV, "user_xattr"},
		{label + ",nodev", true, unix.MS_NODEV, label},
		{label + ",seclabel", false, 0, ""},
		{"bind,remount,ro,nosymfollow", false, unix.MS_BIND | unix.MS_REMOUNT | unix.MS_RDONLY | unix.MS_NOSYMFOLLOW, ""},
	} {
		n := fakeNode{selinux: c.selinux}
		if err := n.mount("/dev/sda", "ext4", c.options); err != nil || len(n.calls) != 1 || n.calls[0].Flags != c.flags || n.data() != c.data {
			t.Errorf("%s: got %+v, %v", c.options, n.calls, err)
		}
	}
}

func TestPropagationIsASecondCall(t *testing.T) {
	var n fakeNode
	if err := n.mount("/dev/sda", "ext4", "rshared"); err != nil || len(n.calls) != 2 || n.calls[0].Flags != 0 || n.calls[1].Flags != unix.MS_SHARED|unix.MS_REC {
		t.Errorf("got %+v, %v", n.calls, err)
	}
}

func TestOptionsOfNFS(t *testing.T) {
	for _, c := range []struct {
		server, options string
		results         []error
		want            string
	}{
		{"192.0.2.1", "hard,vers=4.2,noatime,nconnect=4", nil, "hard,nconnect=4,vers=4.2,addr=192.0.2.1"},
		{"[2001:db8::1]", "nfsvers=4.1,proto=tcp6", nil, "proto=tcp6,vers=4.1,addr=2001:db8::1"},
		{"192.0.2.1", "minorversion=1,vers=4", nil, "vers=4.1,addr=192.0.2.1"},
		{"192.0.2.1", "vers=3,v4.0,bg,retry=5,addr=192.0.2.9", nil, "vers=4.0,addr=192.0.2.1"},
		{"192.0.2.1", "odd,sloppy,sec=sys,xprtsec=none", nil, "sloppy,odd,sec=sys,xprtsec=none,vers=4.2,addr=192.0.2.1"},
		{"192.0.2.1", "nfsvers=4", []error{unix.EPROTONOSUPPORT}, "vers=4.2,addr=192.0.2.1 vers=4.1,addr=192.0.2.1"},
		{"nas.example", "v4", nil, "vers=4.2,addr=2001:db8::1"},
		{"nas.example", "v4", []error{unix.ENETUNREACH}, "vers=4.2,addr=2001:db8::1 vers=4.2,addr=192.0.2.1"},
		{"nas.example", "proto=tcp", nil, "proto=tcp,vers=4.2,addr=192.0.2.1"},
	} {
		n := fakeNode{results: c.results}
		if err := n.mount(c.server+":/v", "nfs", c.options); err != nil || n.data() != c.want || n.calls[0].Source != c.server+":/v" {
			t.Errorf("%s %s: got %+v, %v", c.server, c.options, n.calls, err)
		}
	}
}

func TestFailuresNameTheirCause(t *testing.T) {
	for _, c := range []struct {
		server, options string
		results         []error
		kind            error
		words           string
	}{
		{"192.0.2.1", "nfsvers=3,nolock", nil, fault.Precondition, "NFS 3 needs the node's mount and mount.nfs: " + distro.OfHost().Install("mount.nfs")},
		{"192.0.2.1", "v3", nil, fault.Precondition, "vers=4.2"},
		{"192.0.2.1", "sec=sys:krb5p", nil, fault.Precondition, "Kerberos needs"},
		{"192.0.2.1", "xprtsec=mtls", nil, fault.Precondition, "TLS needs"},
		{"192.0.2.1", "X-mount.subdir=a", nil, fault.Precondition, `"X-mount.subdir" needs`},
		{"[2001:db8::1]", "proto=tcp", nil, fault.Precondition, "tcp6 for IPv6"},
		{"unknown.example", "", nil, fault.Unavailable, "cannot resolve"},
		{"192.0.2.1", "", []error{unix.ENODEV}, unix.ENODEV, "no filesystem nfs"},
		{"nas.example", "", []error{unix.EINVAL}, unix.EINVAL, ""},
		{"nas.example", "", []error{unix.ECONNREFUSED, unix.EACCES}, unix.EACCES, "does not export"},
		{"192.0.2.1", "vers=4", []error{unix.EPROTONOSUPPORT, unix.EPROTONOSUPPORT}, unix.EPROTONOSUPPORT, "NFS version"},
	} {
		n := fakeNode{results: c.results}
		if err := n.mount(c.server+":/v", "nfs", c.options); !errors.Is(err, c.kind) || !strings.Contains(err.Error(), c.words) || len(n.calls) != len(c.results) {
			t.Errorf("%s %s: got %v after %+v", c.server, c.options, err, n.calls)
		}
	}
}

// The last of two opposite options decides, and the filesystem's options keep their order.
func TestParseOptionsProperty(t *testing.T) {
	own := []string{"discard", "commit=5", "nouuid"}
	words := append(strings.Fields("ro rw noexec exec nodev defaults noatime atime x-a=b"), own...)
	rapid.Check(t, func(t *rapid.T) {
		list := rapid.SliceOf(rapid.SampledFrom(words)).Draw(t, "options")
		o, err := parseOptions(list, false)
		if want := slices.DeleteFunc(slices.Clone(list), func(s string) bool { return !slices.Contains(own, s) }); err != nil || !slices.Equal(o.data, want) {
			t.Fatalf("got %+v, %v", o, err)
		}
		slices.Reverse(list)
		for flag, pair := range map[int][]string{unix.MS_RDONLY: {"ro", "rw"}, unix.MS_NOEXEC: {"noexec", "exec"}, unix.MS_NOATIME: {"noatime", "atime"}} {
			last := slices.IndexFunc(list, func(s string) bool { return slices.Contains(pair, s) })
			if want := last >= 0 && list[last] == pair[0]; (o.flags&flag != 0) != want {
				t.Fatalf("flags are %#x, want %s: %v", o.flags, pair[0], want)
			}
		}
	})
}

// No option can replace the server's address, which the kernel takes from the last "addr".
func FuzzNFSOptions(f *testing.F) {
	f.Add(`hard,nfsvers=4,minorversion=1,addr=192.0.2.9,context="a,b",rshared`)
	f.Fuzz(func(t *testing.T, options string) {
		var n fakeNode
		if err := n.mount("192.0.2.1:/v", "nfs", options); err != nil {
			if !errors.Is(err, fault.Precondition) || len(n.calls) > 0 {
				t.Errorf("got %v after %+v", err, n.calls)
			}
		} else if !strings.HasSuffix(n.calls[0].Data, ",addr=192.0.2.1") {
			t.Errorf("got %+v", n.calls)
		}
	})
}
