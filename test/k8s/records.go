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

// linesOfPod returns the part of a journal that one pod has written.
func linesOfPod(journal, pod string) string {
	var lines strings.Builder
	for line := range strings.Lines(journal) {
		if strings.Contains(line, " "+pod+" ") {
			lines.WriteString(line)
		}
	}
	return lines.String()
}

// wholeRecord matches a line of a writer's file, and captures the pod.
var wholeRecord = regexp.MustCompile(`^(\w+) [\w-]+ \d+\n$`)

// checkRecords also fails unless the file has the records of each pod in turn, and nothing else.
func checkRecords(file, journals string, pods []string) error {
	if err := checkAcknowledged(file, journals); err != nil {
		return err
	}
	var turns []string
	complete := file[:strings.LastIndex(file, "\n")+1] // the last pod is still writing
	for line := range strings.Lines(complete) {
		record := wholeRecord.FindStringSubmatch(line)
		if record == nil {
			return fmt.Errorf("the line %q is damaged", line)
		}
		turns = append(turns, record[1])
	}
	if turns = slices.Compact(turns); !slices.Equal(turns, pods) {
		return fmt.Errorf("the pods have written in the order %q instead of %q", turns, pods)
	}
	return nil
}

// refusedLease matches an NFS client's report that the server has answered the renewal of its lease with EACCES.
var refusedLease = regexp.MustCompile(`(?m)NFS: state manager: check lease failed on NFSv4 server \S+ with error 13$`)

// refusedLogins matches a storage host's report that it has refused a session of the second node, by protocol.
var refusedLogins = map[string]*regexp.Regexp{
	"iscsi": regexp.MustCompile(`:` + lateNode + `(:\d+)? is not authorized to access iSCSI target`),
	"nvme":  regexp.MustCompile(`nvmet: connect request for invalid subsystem`),
}

// findRefusal describes the evidence that a revoked node cannot write, from a writer's journal and the kernel logs of both machines.
//
// A disk's write waits for iscsiOutage while the node retries its login, so the evidence is the host's refusal of that login.
//
// NFS writes usually fail, but the writer may hang before enough have. nfsd rejects every call from an address
// that has no export left. The client then repeats the renewal of its lease forever (nfs41_sequence_handle_errors in fs/nfs/nfs4proc.c),
// and each open waits for that (nfs4_wait_clnt_recover in fs/nfs/nfs4state.c).
func findRefusal(protocol, journal, nodeLog, hostLog string) (string, error) {
	failed := len(recordsWith("failed", journal))
	isWaiting := len(recordsWith("started", journal)) > len(recordsWith("written", journal))+failed
	refusedLogin, isDisk := refusedLogins[protocol]
	switch {
	case isDisk && !refusedLogin.MatchString(hostLog):
		return "", fmt.Errorf("the host has refused no login over %s:%s", protocol, tail(hostLog))
	case failed >= enoughRecords:
		return fmt.Sprintf("%d failed", failed), nil
	case isDisk && isWaiting:
		return "a write waits and the login was refused", nil
	case !isDisk && refusedLease.MatchString(nodeLog):
		return fmt.Sprintf("%d failed and the lease was refused", failed), nil
	}
	return "", fmt.Errorf("only %d writes over %s have failed:%s", failed, protocol, tail(journal))
}
