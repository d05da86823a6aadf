package browse

import (
	"context"
	"errors"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/controller/rollback"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func readSnapshot(e *rig.Env, id, snapshot string, plaintext bool, report func(Piece)) error {
	s := Snapshots{e.Service, func(ctx context.Context, name string) (*os.File, error) {
		if d, err := e.Pool.Get(ctx, name); err != nil || d.KeyMissing() {
			e.T.Errorf("%s is locked or missing: %v", name, err)
		}
		return os.Open(e.T.TempDir())
	}}
	r := SnapshotRequest{rollback.Target{VolumeID: id, Snapshot: snapshot}, Query{Paths: pathsOf("/"), AsArchive: true, Plaintext: plaintext}}
	return new(Readers).Run(func(send Send) error { return s.Read(e.T.Context(), r, send) }, report)
}

func ignore(Piece) {}

func TestOnlyOwnSnapshotsOfFilesystems(t *testing.T) {
	e := rig.New(t)
	e.MustSnapshot("s", e.MustCreate(rig.Request("v", "nfs")).ID)
	e.MustSnapshot("other", e.MustCreate(rig.Request("disk", "iscsi")).ID)
	rig.Must(t, readSnapshot(e, "tank/v", "@s", false, ignore))
	rig.WantKind(t, readSnapshot(e, "tank/v", rig.Parent+"/disk@other", false, ignore), fault.NotFound)
	rig.WantKind(t, readSnapshot(e, "elsewhere/v", "s", false, ignore), fault.NotFound, "does not exist")
	rig.WantKind(t, readSnapshot(e, "tank/disk", "other", false, ignore), fault.Invalid, "tarn clone")
}

func TestEncryptedSnapshots(t *testing.T) {
	e := rig.New(t, rig.WithKMS(t))
	rig.Must(t, e.Pool.Encrypt(rig.Parent))
	e.MustCreate(rig.Request("inherits", "nfs"))
	e.MustCreate(rig.Encrypted("locked", "nfs", "relock", "onUnpublish"))
	for _, name := range []string{"inherits", "locked"} {
		e.MustSnapshot(name, "tank/"+name)
		rig.WantKind(t, readSnapshot(e, "tank/"+name, name, false, ignore), fault.Precondition, "--plaintext")
		rig.Must(t, readSnapshot(e, "tank/"+name, name, true, ignore))
	}
	e.WantKeyLoaded("locked", false)
}

func TestStalledCommandDoesNotBlockDeletion(t *testing.T) {
	e := rig.New(t)
	e.MustSnapshot("s", e.MustCreate(rig.Request("v", "nfs")).ID)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	deleteVolume := sync.OnceValue(func() error { return e.Delete(ctx, "tank/v") })
	rig.WantKind(t, readSnapshot(e, "tank/v", "s", false, func(Piece) { deleteVolume() }), fault.Aborted, "deletion")
	rig.Must(t, deleteVolume())
}

func TestReadersAreLimited(t *testing.T) {
	var readers Readers
	var nest func(count int) error
	nest = func(count int) error {
		if count == 0 {
			return nil
		}
		return readers.Run(func(Send) error { return nest(count - 1) }, ignore)
	}
	rig.WantKind(t, nest(maxReaders+1), fault.Busy)
	rig.Must(t, nest(maxReaders))
}

func TestMountIsHidden(t *testing.T) {
	root, err := OpenMounted(t.TempDir(), func(dir string) error {
		if err := errors.Join(unix.Mount("none", dir, "tmpfs", 0, ""), os.Mkdir(dir+"/a", 0o700)); err != nil {
			return err
		}
		if _, err := os.Stat("/proc/self/root" + dir + "/a"); err == nil {
			t.Error("the main thread has the mount")
		}
		return nil
	})
	if errors.Is(err, os.ErrPermission) {
		t.Skip("this user cannot mount: TestBrowse in test/backup mounts a snapshot in a guest")
	}
	rig.Must(t, err)
	defer root.Close()
	_, err = describe(root, "a")
	rig.Must(t, err)
}

func TestAReadOfTheTrashEndsWithItsVolume(t *testing.T) {
	for _, isRestored := range []bool{false, true} {
		e := rig.New(t, rig.WithKMS(t))
		e.MustCreate(rig.With(rig.Encrypted("v", "nfs", "relock", "onUnpublish"), "keepDeleted", "1d"))
		e.DeleteAll("v")
		entry := e.Trashed("v")
		rig.Must(t, readSnapshot(e, entry.UUID, "tarn-trash", true, ignore))
		leave := sync.OnceValue(func() (err error) {
			if !isRestored {
				return e.Trash().Discard(t.Context(), entry)
			}
			_, err = e.Trash().Restore(t.Context(), entry)
			return err
		})
		rig.WantKind(t, readSnapshot(e, entry.UUID, "tarn-trash", true, func(Piece) { leave() }), fault.Aborted, "removal from the trash")
		rig.Must(t, leave())
		rig.WantKind(t, readSnapshot(e, entry.UUID, "tarn-trash", true, ignore), fault.NotFound, "not in the trash")
	}
}
