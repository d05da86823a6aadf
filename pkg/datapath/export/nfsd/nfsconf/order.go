package nfsconf

import (
	"cmp"
	"path"
	"strings"
)

const digits = "0123456789"

// Overrides reports whether the settings of a file in /etc/nfs.conf.d replace those of another
// file. It is false only for a later file in that directory.
func Overrides(file, other string) bool {
	return path.Dir(other) != path.Dir(file) || compareVersions(path.Base(file), path.Base(other)) > 0
}

// compareVersions orders file names like strverscmp(3), by which nfs-utils sorts nfs.conf.d. It
// compares numbers by value, so 9.conf precedes 10.conf. A number with a leading zero is a
// fraction: 000, 00, 01, 010, 09, 0, 1, 9, 10.
func compareVersions(a, b string) int {
	same := 0
	for same < min(len(a), len(b)) && a[same] == b[same] {
		same++
	}
	start := len(strings.TrimRight(a[:same], digits))
	x, y := leadingNumber(a[start:]), leadingNumber(b[start:])
	switch shared := a[start:same]; {
	case x == "" || y == "":
	case x[0] != '0' && y[0] != '0' && len(x) != len(y):
		return cmp.Compare(len(x), len(y))
	case shared != "" && strings.Trim(shared, "0") == "" && (x == shared) != (y == shared):
		return cmp.Compare(len(y), len(x))
	}
	return strings.Compare(a, b)
}

func leadingNumber(s string) string { return s[:len(s)-len(strings.TrimLeft(s, digits))] }
