package released

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestTheRecordOnlyGrows(t *testing.T) {
	const before, grown = "flag a\nflag c\nmetric m\n", "flag a\nflag b\nflag c\nmetric m\n"
	for _, c := range []struct {
		entries    string
		add        bool
		err, after string
	}{
		{"c a", false, "<nil>", before},
		{"a", false, `"flag c" has disappeared`, before},
		{"a b c", false, `"flag b" is not recorded`, before},
		{"a b b c", true, "<nil>", grown},
		{"a b", true, `"flag c" has disappeared`, grown},
	} {
		path := t.TempDir() + "/record"
		if err := os.WriteFile(path, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := compare(path, "flag", strings.Fields(c.entries), c.add); !strings.Contains(fmt.Sprint(err), c.err) {
			t.Errorf("%+v: got %v", c, err)
		}
		if after, err := os.ReadFile(path); string(after) != c.after {
			t.Errorf("%+v: the record is %q, %v", c, after, err)
		}
	}
}
