//go:build restic

package stored

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

func silent(admin.Progress) {}

func TestBackupsAreListedVerifiedAndRestored(t *testing.T) {
	since(t, "0.4.0", func(f fixture) {
		rig.Must(f, os.Mkdir(f.path("repository/locks"), 0o700))
		repository := restic.New(restic.Config{
			Program: restic.Find(""), Repository: f.path("repository"), CacheDir: f.TempDir(), WorkDir: f.TempDir(),
			Runner: run.New(quiet.Logger(), func(context.Context, run.Child, error) {}),
			Secrets: func() (restic.Secrets, error) {
				return restic.Secrets{Env: map[string]string{"RESTIC_PASSWORD": password}}, nil
			},
		})
		service := backup.New(backup.Config{Targets: []*target.Target{{Name: "offsite", Repository: repository}}, Now: time.Now, Log: quiet.Logger()})
		installation := ""
		if f.isSince("0.5.0") {
			installation = "production"
		}
		verified := must(service.Verify(f.Context(), backup.VerifyRequest{}, silent))
		f.same("failures", verified.Failures, []string{})
		found := map[string]catalog.Backup{}
		for _, b := range verified.Backups {
			found[b.Owner.String()] = b.Backup
			f.same(b.Volume, []any{b.UUID, b.Cluster, b.Installation, b.SizeBytes, b.Policy.Backup, b.Damaged, b.IsComplete()},
				[]any{f.uuid(b.Volume), "cluster-1", installation, int64(sizeBytes), "offsite", false, true})
		}
		f.same("volumes", []string{found["shop/files"].Volume, found["shop/block"].Volume}, []string{files, block})

		request := backup.RestoreRequest{To: filepath.Join(f.TempDir(), "files"), Paths: []string{"file"}}
		request.Names = []string{"shop/files"}
		f.same("failures", must(service.Restore(f.Context(), request, silent)).Failures, []string{})
		f.same("file", string(must(os.ReadFile(request.To+"/file"))), "a file of "+f.version+"\n")

		b := found["shop/block"]
		f.same("has segments", b.HasSegments(), f.isSince("0.5.0"))
		f.same("disk", string(bytes.TrimRight(f.readDisk(repository, b), "\x00")), "a disk of "+f.version+"\n")
	})
}

func (f fixture) readDisk(from *restic.Repository, b catalog.Backup) []byte {
	if !b.HasSegments() {
		var image bytes.Buffer
		rig.Must(f, from.ReadImage(f.Context(), b.Data, b.DataBytes, &image))
		return image.Bytes()
	}
	image := make([]byte, b.DataBytes)
	rig.Must(f, from.ReadSegments(f.Context(), b.StoredSegments(), func(offset int64, content io.Reader) error {
		data, err := io.ReadAll(content)
		copy(image[offset:], data)
		return err
	}))
	return image
}
