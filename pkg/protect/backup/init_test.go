package backup

import (
	"context"
	"errors"
	"testing"

	"github.com/tarn-csi/tarn/pkg/protect/backup/restic"
	"github.com/tarn-csi/tarn/pkg/protect/backup/target"
)

// absentRepository does not exist until Init has created it.
type absentRepository struct {
	target.Repository
	exists bool
}

func (r *absentRepository) Init(context.Context) error {
	r.exists = true
	return nil
}

func (r *absentRepository) Snapshots(ctx context.Context, tag string) ([]restic.Snapshot, error) {
	if !r.exists {
		return nil, restic.ErrNoRepository
	}
	return r.Repository.Snapshots(ctx, tag)
}

func (h *host) initWith(doubt string, address ...string) answer {
	h.backups.cfg.Doubts = func(string) (string, []string) { return doubt, address }
	return h.answer(h.backups.Init(h.T.Context(), InitRequest{}, silent))
}

func TestADoubtfulPasswordCreatesNoRepository(t *testing.T) {
	h := newHost(t)
	repo := &absentRepository{Repository: h.repo}
	h.backups.targets[0].Repository = repo
	h.initWith("it has a comment", "odd address").fails("because it has a comment").fails("tarn backup password").fails("odd address")
	wantEqual(t, "the repository exists", repo.exists, false)
	h.initWith("", "odd address").ok().warns("odd address")
	wantEqual(t, "the repository exists", repo.exists, true)
}

func TestOnlyANewRepositoryNeedsTheInstallationsName(t *testing.T) {
	h := newHost(t)
	repo := &absentRepository{Repository: h.repo}
	h.backups.targets[0].Repository, h.backups.targets[0].Installation = repo, ""
	h.answer(h.backups.Init(t.Context(), InitRequest{}, silent)).fails("`installation: production`")
	wantEqual(t, "the repository exists", repo.exists, false)
	repo.exists = true
	h.answer(h.backups.Init(t.Context(), InitRequest{}, silent)).ok().warns("already existed")
}

func TestAnExistingRepositoryKeepsItsDoubtfulPassword(t *testing.T) {
	h := newHost(t)
	h.create("data", nfs)
	h.initWith("it has a comment").ok().warns("already existed").warns("it has a comment").warns("restic key add")
	wantEqual(t, "the warnings", len(h.initWith("").ok().Warnings), 1)
}

func TestDoubtsExplainAFailedInit(t *testing.T) {
	h := newHost(t)
	h.repo.Fail("list", restic.ErrWrongPassword)
	h.initWith("it has a comment").fails(restic.ErrWrongPassword.Error()).fails("it has a comment")
	wantEqual(t, "the calls of init", h.repo.Calls["init"], 0)
	h.repo.Fail("init", errors.New("no such host"))
	h.initWith("", "odd address").fails("no such host").fails("odd address")
}
