package nfs

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestHostOptions(t *testing.T) {
	for _, c := range []struct{ file, text, flags, want string }{
		{"nfsmount.conf", "# Soft=True\nSoft=False\nBackground=False", "", "hard,vers=4.2"},
		{"nfsmount.conf", "[ NFSMount_Global_Options ]\n Soft = True\nsoft=true", "", "soft,hard,vers=4.2"},
		{"nfsmount.conf.d/a.conf", "softerr=true\nBackground=True", "hard", "softerr,vers=4.2,hard,fg"},
		{"nfsmount.conf", "Soft=True\nForeground=False", "softerr bg", "vers=4.2,softerr,bg"},
	} {
		root := fstest.MapFS{"etc/" + c.file: {Data: []byte(c.text)}}
		if got := strings.Join(HostOptions(root, strings.Fields(c.flags)), ","); got != c.want {
			t.Errorf("%q with %q: got %s, want %s", c.text, c.flags, got, c.want)
		}
	}
}
