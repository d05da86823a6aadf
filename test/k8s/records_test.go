package main

import (
	"strings"
	"testing"
)

func TestCheckRecords(t *testing.T) {
	const journals = "written old a 1\nfailed old a 2\nstarted old a 3\nwritten new b 1\nwritten back a 1\nwritten back a 2"
	for name, test := range map[string]struct{ file, journals, want string }{
		"complete":                             {"old a 1\nnew b 1\nback a 1\nback a", journals, ""},
		"an unacknowledged record arrived":     {"old a 1\nold a 2\nnew b 1\nback a 1\n", journals, ""},
		"a record of the dead node is lost":    {"old a 11\nnew b 1\nback a 1\n", journals, `"old a 1" is lost`},
		"a record of the successor is lost":    {"old a 1\nnew b 2\nback a 1\n", journals, `"new b 1" is lost`},
		"the old pod wrote before the new one": {"old a 1\nnew b 1\nold a 3\nback a 1\n", journals, `["old" "new" "old" "back"] instead`},
		"the old pod wrote beside the new one": {"old a 1\nnew b 1\nback a 1\nold a 3\n", journals, `["old" "new" "back" "old"] instead`},
		"an old page has left zeros":           {"old a 1\n\x00\x00b 0\nnew b 1\nback a 1\n", journals, "is damaged"},
		"the successors have written no lines": {"old a 1\n", "written old a 1\n", `["old"] instead`},
	} {
		err := checkRecords(test.file, test.journals, []string{"old", "new", "back"})
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

func TestFindRefusal(t *testing.T) {
	const (
		leaseFailed = "[  850.577072] NFS: state manager: check lease failed on NFSv4 server 192.0.2.10 with error "
		refused     = leaseFailed + "13\n"
		timedOut    = leaseFailed + "110\n"
		login       = "iSCSI Initiator Node: iqn.2026-01.io.example:node:" + lateNode + ":7 is not authorized to access iSCSI target portal group: 1.\n"
	)
	for name, test := range map[string]struct {
		protocol         string
		failed, waiting  int
		nodeLog, hostLog string
		want             string // empty if the test must keep waiting
	}{
		"enough writes have failed":         {"nfs", 10, 0, "", "", "10 failed"},
		"too few writes have failed":        {"nfs", 9, 1, "", login, ""},
		"NFS hangs after a refused lease":   {"nfs", 9, 1, refused, "", "9 failed and the lease was refused"},
		"a timeout is not a refusal":        {"nfs", 9, 1, timedOut, "", ""},
		"a disk waits for its login":        {"iscsi", 0, 1, "", login, "a write waits and the login was refused"},
		"a disk fails after its login":      {"iscsi", 10, 0, "", login, "10 failed"},
		"a disk fails without a login":      {"iscsi", 10, 0, "", "", ""},
		"the writer has not tried yet":      {"iscsi", 0, 0, refused, login, ""},
		"the others say nothing about NVMe": {"nvme", 9, 1, refused, login, ""},
	} {
		journal := "started old a 1\nwritten old a 1\n" + strings.Repeat("started old a 2\nfailed old a 2\n", test.failed) + strings.Repeat("started old a 3\n", test.waiting)
		got, err := findRefusal(test.protocol, journal, test.nodeLog, test.hostLog)
		if got != test.want || (err == nil) != (test.want != "") {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, test.want)
		}
	}
}
