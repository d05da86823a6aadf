package main

import (
	"context"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/cli/client"
	"github.com/tarn-csi/tarn/pkg/controller/record"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/protect/backup"
)

// listBackupsBriefly gives up after 15 seconds, so that a repository that hangs cannot block a command that only warns.
func listBackupsBriefly(ctx context.Context, hosts *client.Hosts, scope backup.Scope) (_ []backup.Row, failures []string) {
	if hosts.LacksDaemon() {
		return nil, []string{admin.ErrNotRunning.Error()}
	}
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	result, err := client.Call(ctx, hosts, api.ListBackups, scope, nil)
	if err != nil {
		result.Failures = append(result.Failures, err.Error())
	}
	return result.Backups, result.Failures
}

// lossesOfTrash names the data that goes with each entry, and that no backup has. It reads the repositories, because
// the backups of an entry can expire before it does.
func lossesOfTrash(ctx context.Context, hosts *client.Hosts, list []report.TrashEntry) (losses []string) {
	last, failures := lastBackups(ctx, hosts, list)
	for _, e := range list {
		data := "the data of " + nameOfVolume(e.Owner, e.ID)
		if e.Reason == record.WasReplaced {
			data += " from before its replacement"
		}
		if at, exists := last[e.UUID]; exists {
			losses = append(losses, fmt.Sprintf("this destroys %s, with its scheduled and manual snapshots, and all that was written after its last backup of %s", data, printTime(at)))
		} else {
			losses = append(losses, fmt.Sprintf("this destroys %s for good, with its scheduled and manual snapshots, and Tarn knows of no backup of it", data))
		}
	}
	return append(losses, prefixed("cannot list all backups: ", failures)...)
}

// lastBackups returns the time of the last sound backup of each entry that has had one, by its UUID.
func lastBackups(ctx context.Context, hosts *client.Hosts, list []report.TrashEntry) (last map[string]time.Time, failures []string) {
	var scope backup.Scope
	for _, e := range list {
		if !e.LastBackup.IsZero() {
			scope.Names = append(scope.Names, e.UUID)
		}
	}
	if len(scope.Names) == 0 {
		return nil, nil
	}
	backups, failures := listBackupsBriefly(ctx, hosts, scope)
	last = map[string]time.Time{}
	for _, b := range backups {
		if !b.Damaged && b.IsComplete() && b.Time.After(last[b.UUID]) {
			last[b.UUID] = b.Time
		}
	}
	return last, failures
}
