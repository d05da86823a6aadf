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
