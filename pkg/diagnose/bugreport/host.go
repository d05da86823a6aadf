package bugreport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/node/stagerecord"
)

// These lists name each attribute, because the CHAP passwords are in the same directories.
var (
	versionFiles = []string{"/etc/os-release", "/proc/version", "/sys/module/{zfs,spl}/version"}
	exportFiles  = []string{
		"/var/lib/nfs/etab", "/proc/fs/nfsd/{versions,threads,portlist}",
		"/sys/kernel/config/target/iscsi/*/tpgt_*/{enable,np/*,lun/*,attrib/authentication}",
		"/sys/kernel/config/target/core/iblock_*/*/info",
		"/sys/kernel/config/nvmet/ports/*/{addr_traddr,addr_trsvcid,subsystems/*}",
		"/sys/kernel/config/nvmet/subsystems/*/{attr_allow_any_host,allowed_hosts/*,namespaces/*/enable,namespaces/*/device_path}",
		"/sys/block/zd*/holders/*/dm/{name,suspended}",
	}
	sessionFiles = []string{
		"/proc/fs/nfsd/clients/*/info", "/sys/kernel/config/target/iscsi/*/tpgt_*/acls/*/info", "/proc/fs/nfsfs/servers",
		"/sys/class/iscsi_session/*/{targetname,initiatorname,state,recovery_tmo}",
		"/sys/class/iscsi_connection/*/{address,persistent_address,persistent_port}",
		"/sys/class/nvme-fabrics/ctl/nvme*/{subsysnqn,address,state,cntlid}",
	}
)

// datasetProperties omits keylocation, whose URL can hold a password, and all user properties, in
// which Tarn and other tools store wrapped keys.
const datasetProperties = "name,type,used,available,referenced,usedbysnapshots,refquota,refreservation,volsize,volblocksize,recordsize," +
	"compression,sync,readonly,origin,mounted,mountpoint,encryptionroot,keystatus"

// volumeFilesystems are the types of the mounts in a report. The options of other types can hold
// credentials.
var volumeFilesystems = []string{"zfs", "nfs", "nfs4", "nfsd", "ext3", "ext4", "xfs"}

// Host returns the parts that describe the machine. Call it after the process has entered the
// host's root directory.
func Host(c config.Config, runner *run.Runner) []Part {
	if c.Mode == config.Router {
		return nil // its machine has no volumes, and it has no privileges there
	}
	parts := []Part{
		files("versions.txt", "/", versionFiles),
		files("sessions.txt", "/", sessionFiles),
		{"mounts.txt", func(context.Context) ([]byte, error) {
			table, err := os.ReadFile("/proc/self/mounts")
			return volumeMounts(table), err
		}},
		{"kernel.log", readKernelLog},
	}
	if _, err := exec.LookPath("journalctl"); err == nil {
		parts = append(parts, journal(runner))
	}
	if c.HasNode() {
		parts = append(parts, JSON("staged.json", func(context.Context) ([]*stagerecord.Stage, error) {
			list, err := stagerecord.ListStaged(filepath.Join(c.StateDir, "node"))
			return append([]*stagerecord.Stage{}, list...), err
		}))
	}
	if c.HasPools() {
		var parents, pools []string
		for _, p := range c.Pools {
			pool, _, _ := strings.Cut(p.Parent, "/")
			parents, pools = append(parents, p.Parent), append(pools, pool)
		}
		pools = slices.Compact(slices.Sorted(slices.Values(pools)))
		parts = append(parts, files("exports.txt", "/", exportFiles),
			output("pools.txt", runner, "zpool", append([]string{"status"}, pools...)...),
			output("datasets.txt", runner, "zfs", append([]string{"list", "-r", "-t", "filesystem,volume", "-o", datasetProperties}, parents...)...))
	}
	return parts
}

// output returns a part that holds the output of a command.
func output(name string, runner *run.Runner, tool string, args ...string) Part {
	return Part{name, func(ctx context.Context) ([]byte, error) { return runner.Run(ctx, run.Cmd{Tool: tool, Args: args}) }}
}

// files returns a part that holds the files below root that match the patterns, each after its path.
// A directory contributes only its path.
func files(name, root string, patterns []string) Part {
	return Part{name, func(context.Context) ([]byte, error) {
		var paths []string
		var errs []error
		for _, pattern := range patterns {
			for _, alternative := range expandBraces(pattern) {
				matches, err := filepath.Glob(filepath.Join(root, alternative))
				paths, errs = append(paths, matches...), append(errs, err)
			}
		}
		var text bytes.Buffer
		for _, path := range slices.Sorted(slices.Values(paths)) {
			content, err := os.ReadFile(path)
			switch {
			case errors.Is(err, fs.ErrNotExist): // a session has just ended
			case err == nil || errors.Is(err, syscall.EISDIR):
				fmt.Fprintf(&text, "== %s\n%s\n", path, bytes.TrimSpace(content))
			case errors.Is(err, syscall.ENOTCONN): // a connection has no address while it is down
				fmt.Fprintf(&text, "== %s\nnot connected\n", path)
			default:
				errs = append(errs, err)
			}
		}
		return text.Bytes(), errors.Join(errs...)
	}}
}

// expandBraces returns the alternatives of a pattern with at most one list of the form {a,b}.
func expandBraces(pattern string) []string {
	before, rest, _ := strings.Cut(pattern, "{")
	list, after, _ := strings.Cut(rest, "}")
	var alternatives []string
	for item := range strings.SplitSeq(list, ",") {
		alternatives = append(alternatives, before+item+after)
	}
	return alternatives
}

// volumeMounts returns the lines of a mount table in the format of fstab(5) that can be volumes.
func volumeMounts(table []byte) []byte {
	var kept []byte
	for line := range bytes.Lines(table) {
		if fields := strings.Split(string(line), " "); len(fields) > 2 && slices.Contains(volumeFilesystems, fields[2]) {
			kept = append(kept, line...)
		}
	}
	return kept
}
