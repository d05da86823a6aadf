package main

import (
	"strings"
	"testing"
)

func TestCheckRecords(t *testing.T) {
	const journals = "written old 1\nfailed old 2\nfailed old 3\nwritten new 1\nwritten new 2"
	for name, test := range map[string]struct{ file, journals, want string }{
		"complete":                           {"old 1\nnew 1\n", journals, ""},
		"an unacknowledged record arrived":   {"old 1\nold 2\nnew 1\n", journals, ""},
		"a record of the dead node is lost":  {"old 11\nnew 1\n", journals, `"old 1" is lost`},
		"a record of the successor is lost":  {"old 1\nnew 2\n", journals, `"new 1" is lost`},
		"the returned node wrote":            {"old 1\nnew 1\nold 3\n", journals, "old wrote after new"},
		"the successor has written no lines": {"old 1\n", "written old 1\n", "no record of new"},
	} {
		err := checkRecords(test.file, test.journals, "old", "new")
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
	)
	for name, test := range map[string]struct {
		protocol  string
		failed    int
		kernelLog string
		want      string // empty if the test must keep waiting
	}{
		"enough writes have failed":         {"iscsi", 10, "", "10 failed"},
		"too few writes have failed":        {"nfs", 9, "", ""},
		"NFS hangs after a refused lease":   {"nfs", 9, refused, "9 failed and the lease was refused"},
		"a timeout is not a refusal":        {"nfs", 9, timedOut, ""},
		"the lease says nothing about NVMe": {"nvme", 9, refused, ""},
	} {
		journal := "written old 1\n" + strings.Repeat("failed old 2\n", test.failed)
		got, err := findRefusal(test.protocol, journal, test.kernelLog)
		if got != test.want || (err == nil) != (test.want != "") {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, test.want)
		}
	}
}
