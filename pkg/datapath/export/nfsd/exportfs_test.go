package nfsd_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/datapath/export/nfsd"
	"github.com/tarn-csi/tarn/test/fake/fakenfsd"
)

type runner func(context.Context, run.Cmd) ([]byte, error)

func (r runner) Run(ctx context.Context, c run.Cmd) ([]byte, error) { return r(ctx, c) }

func TestExportfsErrorNamesNoOtherVolume(t *testing.T) {
	h, err := fakenfsd.New(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	var logged strings.Builder
	log := logrus.New()
	log.SetOutput(&logged)
	e := nfsd.New(runner(func(context.Context, run.Cmd) ([]byte, error) {
		return nil, &run.Error{
			Line: "exportfs -r", Code: 1, Err: errors.New("exit status 1"),
			Stderr: "other: a truncated line\nexportfs: Failed to stat /tank/csi/1-other: No such file or directory\n" +
				"exportfs: /tank/csi/1 does not support NFS export\nexportfs: /other/tank/csi/1 requires fsid=",
		}
	}), h.Paths(), "tarn.example", log)
	// Only a damaged export file needs exportfs to succeed.
	v := numbered(1, false)
	if err := e.Ensure(t.Context(), v); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(h.Paths().ExportsDir, "*.exports"))
	if err := errors.Join(err, os.WriteFile(files[0], nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	v.Grants = nil
	err = e.Ensure(t.Context(), v)
	if err == nil || strings.Contains(err.Error(), "other") || !strings.Contains(err.Error(), "/tank/csi/1 does not support") {
		t.Errorf("the error is %v", err)
	}
	if !strings.Contains(logged.String(), "1-other") {
		t.Errorf("the log lacks the full output: %s", &logged)
	}
}
