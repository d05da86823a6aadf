package distro

import (
	"strings"
	"testing"
	"testing/fstest"

	"pgregory.net/rapid"
)

func withRelease(text string) Distribution {
	return Detect(fstest.MapFS{"etc/os-release": {Data: []byte(text)}})
}

func TestDetectFollowsIDAndThenItsRelatives(t *testing.T) {
	for text, want := range map[string]Family{
		"ID=debian\n":                                       Debian,
		"ID_LIKE=debian\nID=ubuntu\n":                       Ubuntu,
		"ID=linuxmint\nID_LIKE=\"ubuntu debian\"\n":         Ubuntu,
		"ID=\"rocky\"\nID_LIKE=\"rhel centos fedora\"\n":    Fedora,
		"ID=\"opensuse-leap\"\nID_LIKE=\"suse opensuse\"\n": SUSE,
		"ID=manjaro\nID_LIKE=arch\n":                        Arch,
		"ID=alpine\n":                                       Alpine,
		"BUILD_ID=\"25.05\"\nID=nixos\nID_LIKE=\"\"\n":      NixOS,
		"ID=talos\n":                                        Talos,
		"ID=flatcar\nID_LIKE=coreos\n":                      Unknown,
		"":                                                  Unknown,
	} {
		if got := withRelease(text).Family; got != want {
			t.Errorf("%q: got family %d, want %d", text, got, want)
		}
	}
}

func TestDetectReadsTheFirstFileThatExists(t *testing.T) {
	root := fstest.MapFS{}
	for _, step := range []struct {
		file, text string
		want       Family
	}{
		{proxmoxProgram, "", Unknown},
		{"usr/lib/os-release", "ID=debian", Proxmox},
		{"etc/os-release", "ID=ubuntu", Ubuntu},
	} {
		root[step.file] = &fstest.MapFile{Data: []byte(step.text)}
		if got := Detect(root).Family; got != step.want {
			t.Errorf("with %s: got family %d, want %d", step.file, got, step.want)
		}
	}
}

func TestRemedies(t *testing.T) {
	of := func(f Family) Distribution { return Distribution{Family: f} }
	noble, resolute := withRelease("ID=ubuntu\nVERSION_ID=\"24.04\""), withRelease("ID=ubuntu\nVERSION_ID=\"26.04\"")
	for _, c := range []struct{ got, want string }{
		{of(Debian).Install("iscsiadm"), "run `apt install open-iscsi`"},
		{of(Proxmox).Install("exportfs"), "run `apt install nfs-kernel-server`"},
		{of(Fedora).Install("iscsiadm"), "run `dnf install iscsi-initiator-utils`"},
		{of(Fedora).Install("zfs"), "install the package that provides zfs"},
		{of(SUSE).Install("mount.nfs"), "run `zypper install nfs-client`"},
		{of(Arch).Install("dmsetup"), "run `pacman -S device-mapper`"},
		{of(Alpine).Install("resize2fs"), "run `apk add e2fsprogs-extra`"},
		{of(NixOS).Install("iscsiadm"), "set services.openiscsi.enable and services.openiscsi.name"},
		{of(NixOS).Install("mkfs.xfs"), "add pkgs.xfsprogs to environment.systemPackages"},
		{of(Talos).Install("blkid"), "add the system extension siderolabs/util-linux-tools"},
		{of(Talos).Install("mkfs.xfs"), "upgrade Talos"},
		{of(Unknown).Install("iscsiadm"), "install the package that provides iscsiadm"},
		{of(NixOS).Install("other"), "install the package that provides other"},
		{of(Debian).StartISCSID(), "run `systemctl enable --now iscsid.socket`"},
		{of(Alpine).StartISCSID(), "run `rc-update add iscsid && rc-service iscsid start`"},
		{noble.Module("nvme-tcp"), "run `apt install linux-modules-extra-$(uname -r)`, and for later kernels also their metapackage, such as linux-generic"},
		{noble.Module("iscsi_tcp"), "run `apt install --reinstall linux-modules-$(uname -r)`, or boot the generic kernel"},
		{resolute.Module("nvme_tcp"), "run `apt install --reinstall linux-modules-$(uname -r)`, or boot the generic kernel"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}

func TestOnlyDebianIsAdvisedToBuildZFS(t *testing.T) {
	for f := Unknown; f <= Talos; f++ {
		if got := (Distribution{Family: f}).Module("zfs"); strings.Contains(got, "zfs-dkms") != (f == Debian) {
			t.Errorf("family %d: got %q", f, got)
		}
	}
}

func TestEveryProgramHasARemedyEverywhere(t *testing.T) {
	for f := Unknown; f <= Talos; f++ {
		for tool := range sources {
			got := Distribution{Family: f}.Install(tool)
			usesApt := f == Debian || f == Ubuntu || f == Proxmox
			if got == "" || strings.Contains(got, "`apt ") != usesApt {
				t.Errorf("family %d, %s: got %q", f, tool, got)
			}
		}
	}
}

func TestFieldIgnoresQuotesCommentsAndSimilarNames(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		id, quote := rapid.StringMatching(`[a-z0-9._-]+`).Draw(t, "id"), rapid.SampledFrom([]string{"", `"`, "'"}).Draw(t, "quote")
		if got := field("ID=old\nID="+quote+id+quote+"\n#ID=a\nVERSION_ID=1\nID_LIKE=b\n", "ID"); got != id {
			t.Fatalf("got %q", got)
		}
	})
}

func FuzzField(f *testing.F) {
	f.Add("NAME=x\nID=\"nixos\"\n")
	f.Fuzz(func(t *testing.T, text string) {
		if id := field(text, "ID"); strings.Contains(id, "\n") || !strings.Contains(text, id) {
			t.Errorf("got %q", id)
		}
	})
}
