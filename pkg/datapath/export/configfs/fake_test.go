package configfs_test

import (
	"errors"
	"io/fs"
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/test/fake/fakelio"
)

func TestFakeFollowsTheRules(t *testing.T) {
	testRules(t, func(*testing.T) *rig {
		f := fakelio.New()
		r := &rig{fs: f, devices: [2]string{"/dev/one", "/dev/two"}}
		for i, path := range r.devices {
			f.AddDevice(fakelio.Device{Path: path, Major: 230, Minor: uint32(16 * i), SizeBytes: 1 << 20})
		}
		r.listen = f.Listen
		return r
	})
}

func TestBareFakeIsAHostWithoutModules(t *testing.T) {
	f := fakelio.Bare()
	if err := f.Mkdir("target/iscsi"); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("mkdir of target/iscsi without modules: %v", err)
	}
	f.LoadModules()
	if _, err := f.List("target/iscsi"); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("target/iscsi is there before it was made: %v", err)
	}
	if err := f.Mkdir("target/iscsi"); err != nil {
		t.Fatal(err)
	}
}

func TestInjectorFailsWithoutEffect(t *testing.T) {
	i := fakelio.Inject(fakelio.New())
	i.FailNth(2, syscall.ENOSPC)
	if err := i.Mkdir(iqn); err != nil {
		t.Fatal(err)
	}
	if err := i.Mkdir(tpg); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("second operation: %v", err)
	}
	if _, err := i.List(tpg); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("the failed mkdir had an effect: %v", err)
	}
	if err := i.Mkdir(tpg); err != nil {
		t.Fatalf("it failed more than once: %v", err)
	}
	i.CutAfter(1)
	if err := i.Rmdir(tpg); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if err := i.Rmdir(iqn); !errors.Is(err, syscall.EIO) {
			t.Fatalf("after the interruption: %v", err)
		}
	}
	i.Heal()
	if err := i.Rmdir(iqn); err != nil {
		t.Fatal(err)
	}
}
