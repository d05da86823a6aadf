package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/test/lab/realhost"
	"github.com/tarn-csi/tarn/test/poll"
)

const (
	postgres = "/mnt/postgres/postgres"
	database = mountPoint + "/database"
)

// preparePgbench starts a server whose large tables are not cached. The work includes the checkpoint of its shutdown.
func preparePgbench(ctx context.Context) (func() error, error) {
	if err := do("prepare_database"); err != nil {
		return nil, err
	}
	server := exec.CommandContext(ctx, postgres, "postgres", "-D", database)
	server.Stderr = os.Stderr
	if err := server.Start(); err != nil {
		return nil, err
	}
	work := func() error {
		err := realhost.Run(postgres, "pgbench", "--host=/tmp", "--no-vacuum", "--protocol=prepared", "--transactions=100", "--random-seed=1", "postgres")
		return errors.Join(err, server.Process.Signal(os.Interrupt), server.Wait())
	}
	return work, poll.Within(2*time.Minute).Wait(ctx, "PostgreSQL to start", func() error {
		status, err := os.ReadFile(database + "/postmaster.pid")
		if err == nil && !strings.Contains(string(status), "ready") {
			return errors.New("the server is not ready")
		}
		return err
	})
}
