package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

// democraticConfig returns the configuration of democratic-csi for a protocol.
//
// It has the values of that project's examples for zfs-generic-nfs and zfs-generic-iscsi. It omits
// sshConnection, so the driver runs its commands locally, which is faster. The examples use neither
// CHAP nor access lists, while Tarn uses both.
func democraticConfig(pool realdaemon.Pool, protocol string) map[string]any {
	type object = map[string]any
	zfs := object{"datasetParentName": pool.Parent(), "detachedSnapshotsDatasetParentName": pool.Name + "/snapshots"}
	config := object{"driver": "zfs-generic-" + protocol, "zfs": zfs}
	if protocol == "nfs" {
		zfs["datasetEnableQuotas"], zfs["datasetEnableReservation"] = true, false
		zfs["datasetPermissionsMode"], zfs["datasetPermissionsUser"], zfs["datasetPermissionsGroup"] = "0777", 0, 0
		config["nfs"] = object{
			"shareHost":                         realdaemon.Address,
			"shareStrategy":                     "setDatasetProperties",
			"shareStrategySetDatasetProperties": object{"properties": object{"sharenfs": "on"}},
		}
		return config
	}
	zfs["zvolEnableReservation"] = false
	config["iscsi"] = object{
		"targetPortal":  realdaemon.Address + ":3260",
		"shareStrategy": "targetCli",
		"shareStrategyTargetCli": object{
			"basename": "iqn.2026-01.io.example.other",
			"tpg":      object{"attributes": object{"authentication": 0, "generate_node_acls": 1, "cache_dynamic_acls": 1, "demo_mode_write_protect": 0}},
			"block":    object{"attributes": object{"emulate_tpu": 0}},
		},
	}
	return config
}

// withDemocratic calls use while the democratic-csi in dir serves one protocol from the pool. Like
// Tarn in this benchmark, it runs controller and node in one process and logs only warnings.
func withDemocratic(ctx context.Context, dir string, pool realdaemon.Pool, protocol string, use func(*driver) error) (err error) {
	config, socket := filepath.Join(pool.Dir, "other.json"), filepath.Join(pool.Dir, "other-"+protocol+".sock")
	if err := writeJSON(config, democraticConfig(pool, protocol)); err != nil { // JSON is valid YAML
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	server := exec.CommandContext(ctx, "node", "--expose-gc", filepath.Join(dir, "bin", "democratic-csi"), "--driver-config-file", config,
		"--csi-version", "1.9.0", "--csi-name", "other", "--log-level", "warn", "--server-socket", socket)
	// It prints each command that it runs on the node to stdout.
	log, err := os.Create(filepath.Join(pool.Dir, "other.log"))
	if err != nil {
		return err
	}
	server.Env, server.Stdout, server.Stderr = append(os.Environ(), "NODE_ENV=production"), log, log
	if err := errors.Join(server.Start(), log.Close()); err != nil {
		return err
	}
	ended := make(chan struct{})
	go func() {
		stop(errors.Join(errors.New("democratic-csi has ended"), server.Wait()))
		close(ended)
	}()
	defer func() {
		if err != nil {
			text, readErr := os.ReadFile(log.Name())
			fmt.Fprintf(os.Stderr, "--- the log of democratic-csi\n%s---\n", text)
			err = errors.Join(err, context.Cause(ctx), readErr)
		}
		stop(nil)
		<-ended
	}()

	conn, err := grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.Config{BaseDelay: time.Second, Multiplier: 1, MaxDelay: time.Second}, MinConnectTimeout: time.Minute}))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	starting, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	if _, err := csi.NewIdentityClient(conn).Probe(starting, &csi.ProbeRequest{}, grpc.WaitForReady(true)); err != nil {
		return fmt.Errorf("cannot start democratic-csi: %w", err)
	}
	return use(newDriver(conn))
}
