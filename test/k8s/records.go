package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// recordsWith returns the records that have a result in the journal of objects/writer.yaml.
func recordsWith(result, journal string) []string {
	var records []string
	for line := range strings.Lines(journal) {
		if record, ok := strings.CutPrefix(line, result+" "); ok && strings.HasSuffix(record, "\n") {
			records = append(records, strings.TrimSuffix(record, "\n"))
		}
	}
	return records
}

// checkAcknowledged fails if the file lacks a record that a journal acknowledges.
func checkAcknowledged(file, journals string) error {
	lines := strings.Split(file, "\n")
	for _, record := range recordsWith("written", journals) {
		if !slices.Contains(lines, record) {
			return fmt.Errorf("the acknowledged record %q is lost", record)
		}
	}
	return nil
}

// checkRecords also fails if the dead node wrote after its successor.
func checkRecords(file, journals, dead, successor string) error {
	if err := checkAcknowledged(file, journals); err != nil {
		return err
	}
	_, later, found := strings.Cut(file, successor+" ")
	switch {
	case !found:
		return fmt.Errorf("the file has no record of %s", successor)
	case strings.Contains(later, dead+" "):
		return fmt.Errorf("%s wrote after %s had taken over:%s", dead, successor, tail(later))
	}
	return nil
}

// refusedLease matches an NFS client's report that the server has answered the renewal of its lease with EACCES.
var refusedLease = regexp.MustCompile(`(?m)NFS: state manager: check lease failed on NFSv4 server \S+ with error 13$`)

// findRefusal describes the evidence that a revoked node cannot write, from a writer's journal and the node's kernel log.
//
// Failed writes are the usual evidence, but an NFS writer may hang before enough have failed. nfsd rejects every call from an address
// that has no export left. The client then repeats the renewal of its lease forever (nfs41_sequence_handle_errors in fs/nfs/nfs4proc.c),
// and each open waits for that (nfs4_wait_clnt_recover in fs/nfs/nfs4state.c).
func findRefusal(protocol, journal, kernelLog string) (string, error) {
	failed := len(recordsWith("failed", journal))
	switch {
	case failed >= enoughRecords:
		return fmt.Sprintf("%d failed", failed), nil
	case protocol == "nfs" && refusedLease.MatchString(kernelLog):
		return fmt.Sprintf("%d failed and the lease was refused", failed), nil
	}
	return "", fmt.Errorf("only %d writes over %s have failed:%s", failed, protocol, tail(journal))
}
