package dispatch

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
	"github.com/tarn-csi/tarn/pkg/protect/backup/catalog"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
	"github.com/tarn-csi/tarn/test/inprocess/rig"
)

// filesHost serves the pool of its name, and has a backup from pool b for each claim.
func filesHost(name string, calls *admin.Server, claims ...string) *Host {
	api.ChooseBackups.Handle(calls, func(context.Context, backup.RestoreRequest, backup.Progress) (list []backup.Choice, _ error) {
		for _, claim := range claims {
			list = append(list, backup.Choice{Claim: claim, Backup: &catalog.Backup{Volume: "b/v"}})
		}
		return list, nil
	})
	h := &Host{Name: name, Served: []string{name}, Info: api.Info{Pools: []string{name, "foreign"}, Targets: []string{"offsite"}}}
	h.transport = func(ctx context.Context, method string, request []byte) (io.ReadCloser, error) {
		var response bytes.Buffer
		calls.Handlers()[method](ctx, bytes.NewReader(request), json.NewEncoder(&response).Encode)
		return io.NopCloser(&response), nil
	}
	return h
}

func TestFilesComeFromTheHostOfThePool(t *testing.T) {
	var a, b admin.Server
	api.ReadBackupFiles.Handle(&b, func(_ context.Context, r backup.FilesRequest, report func(browse.Piece)) (admin.None, error) {
		if !slices.Equal(r.ExceptPools, []string{"foreign"}) {
			t.Errorf("the request omits the pools %q", r.ExceptPools)
		}
		report(browse.Piece{})
		report(browse.Piece{})
		return admin.None{}, nil
	})
	fleet, pieces := &Fleet{foreign: []string{"foreign"}, Pools: []string{"a", "b"}, Hosts: []*Host{filesHost("a", &a, "x"), filesHost("b", &b, "x")}}, 0
	err := Backups{fleet}.ReadFiles(t.Context(), backup.FilesRequest{}, func(browse.Piece) error {
		pieces++
		return io.ErrShortWrite
	})
	if !errors.Is(err, io.ErrShortWrite) || pieces != 1 {
		t.Errorf("got %v after %d pieces", err, pieces)
	}
}

func TestFilesOfOtherClaimsAreRefused(t *testing.T) {
	calls := api.Host{Volumes: rig.New(t).Service, Files: &api.Files{}, MayReadSecrets: func(context.Context) bool { return false }}.ForRouters()
	read := func(installation string, claims ...string) error {
		r := backup.FilesRequest{Scope: backup.Scope{Selection: catalog.Selection{Installation: installation}}}
		return Backups{&Fleet{Hosts: []*Host{filesHost("b", calls, claims...)}}}.ReadFiles(t.Context(), r, nil)
	}
	rig.WantKind(t, read("", "x", "y"), fault.Invalid, "2 claims")
	rig.WantKind(t, read("other", "x"), fault.Precondition, "holds the CA")
}
