package bugreport

import (
	"bytes"
	"context"
	"fmt"
	"regexp"

	"golang.org/x/sys/unix"

	"github.com/tarn-csi/tarn/pkg/base/run"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// kernelLogBytes is how much of the end of the kernel's log is read.
const kernelLogBytes = 1 << 20

// storageLine matches the lines of syslog(2) that have the kernel as their facility, and that are
// warnings or worse, or come from a storage driver. The other lines include the kernel's command line
// and audit records, which can hold passwords.
var storageLine = regexp.MustCompile(`^<[0-4]>|^<[5-7]>(\[[^]]*\])* *(?i:nfsd?4?:|rpc:|iscsi[ :]|connection\d+:|session\d+:|nvmet?[ :_]|scsi |sd \d|ext4-fs |xfs \(|zfs:|device-mapper:)`)

func readKernelLog(context.Context) ([]byte, error) {
	log := make([]byte, kernelLogBytes)
	n, err := unix.Klogctl(unix.SYSLOG_ACTION_READ_ALL, log)
	if err != nil {
		return nil, fmt.Errorf("cannot read the kernel's log: %w", err)
	}
	return storageLines(log[:n]), nil
}

func storageLines(log []byte) []byte {
	var kept []byte
	for line := range bytes.Lines(log) {
		if storageLine.Match(line) {
			kept = append(kept, line...)
		}
	}
	return kept
}

// wrappedKey matches the rest of a line from the value of a wrapped key. Versions up to 0.2.0 logged
// these values at debug level.
var wrappedKey = regexp.MustCompile(`(` + volume.PropKey + `[.0-9a-f]*=).*`)

// journal returns the part with the end of the daemon's journal, which includes earlier runs.
func journal(runner *run.Runner) Part {
	return Part{"journal.log", func(ctx context.Context) ([]byte, error) {
		log, err := runner.Run(ctx, run.Cmd{Tool: "journalctl", Args: []string{"--no-pager", "--output=short-iso", "--lines=2000", "--unit=tarn.service"}})
		return wrappedKey.ReplaceAll(log, []byte("${1}[masked]")), err
	}}
}
