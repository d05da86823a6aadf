package nfsd

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/smallfile"
	"github.com/tarn-csi/tarn/pkg/linux/mount"
)

// suffix is the extension of the files that exportfs reads in /etc/exports.d.
const suffix = ".exports"

// prefix returns the file name prefix of this driver instance.
func (e *Exporter) prefix() string {
	sum := sha256.Sum256([]byte(e.instance))
	return "tarn-" + hex.EncodeToString(sum[:4]) + "-"
}

func (e *Exporter) file(uuid string) string {
	return filepath.Join(e.paths.ExportsDir, e.prefix()+uuid+suffix)
}

// exportFile is the content of a volume's export file.
type exportFile struct {
	id      string
	source  string
	clients []client
}

// closingPrefix starts a comment line in an export file that has no clients left. The line
// records the exported path until the export is fully removed.
const closingPrefix = "# closing "

// client is one host to which a path is exported.
type client struct {
	addr    netip.Addr
	options options
}

func (c client) String() string { return c.addr.String() + "(" + c.options.String() + ")" }

func (f exportFile) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# volume %s, kept by tarn: changes made here are lost\n", f.id)
	if len(f.clients) == 0 {
		b.WriteString(closingPrefix + escape(f.source) + "\n")
		return b.String()
	}
	b.WriteString(escape(f.source))
	for _, c := range f.clients {
		b.WriteString(" " + c.String())
	}
	b.WriteString("\n")
	return b.String()
}

// readFile parses an export file. It skips invalid clients, because the next Ensure replaces
// the file anyway.
func readFile(path string) (exportFile, error) {
	raw, err := smallfile.Read(path)
	if err != nil {
		return exportFile{}, err
	}
	return parseFile(string(raw)), nil
}

func parseFile(raw string) exportFile {
	var f exportFile
	for line := range strings.Lines(raw) {
		line = strings.TrimSuffix(line, "\n")
		if path, ok := strings.CutPrefix(line, closingPrefix); ok {
			f.source = mount.Unescape(path)
		}
		fields := strings.Fields(line)
		if len(fields) == 0 || strings.HasPrefix(line, "#") {
			continue
		}
		f.source = mount.Unescape(fields[0])
		for _, field := range fields[1:] {
			host, rest, ok := strings.Cut(field, "(")
			addr, err := netip.ParseAddr(host)
			if ok && err == nil {
				f.clients = append(f.clients, client{addr: addr, options: parseOptions(strings.TrimSuffix(rest, ")"))})
			}
		}
	}
	return f
}

// hasClient reports whether a host is one of the file's clients.
func (f exportFile) hasClient(host string) bool {
	return slices.ContainsFunc(f.clients, func(c client) bool { return c.addr.String() == host })
}

// checkNoLinks rejects a path that contains a symbolic link. exportfs lists such an export
// under its real path, where Tarn would not find it to revoke access.
func checkNoLinks(path string) error {
	resolved, err := filepath.EvalSymlinks(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && resolved != path {
		return fault.New(fault.Precondition, "%s cannot be exported, because it is a symbolic link to %s: use the real path as the mountpoint of the parent dataset", path, resolved)
	}
	return err
}

// checkPath rejects a path that exportfs would not list in the same form.
func checkPath(path string) error {
	if !filepath.IsAbs(path) || filepath.Clean(path) != path || path == "/" {
		return fault.New(fault.Precondition, "%q cannot be exported: it must be a clean absolute path", path)
	}
	if strings.ContainsFunc(path, func(r rune) bool { return r < ' ' || r == 0x7f }) {
		return fault.New(fault.Precondition, "%q cannot be exported: it contains control characters", path)
	}
	return nil
}

// escape escapes a path for an exports(5) file.
func escape(path string) string {
	return mount.Escape(path, func(c byte) bool {
		plain := c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || strings.IndexByte("/._-:+@,", c) >= 0
		return !plain
	})
}

// hostPath formats a client and a path as an argument of exportfs(8).
func hostPath(host, path string) string {
	if strings.Contains(host, ":") && !strings.HasPrefix(host, "[") {
		host = "[" + host + "]"
	}
	return host + ":" + path
}
