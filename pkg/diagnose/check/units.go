package check

import (
	"os"
	"path/filepath"
	"strings"
)

// unitDirs are systemd's unit directories, highest precedence first (systemd.unit(5)).
var unitDirs = []string{
	"etc/systemd/system", "run/systemd/system", "run/systemd/generator",
	"usr/local/lib/systemd/system", "usr/lib/systemd/system", "lib/systemd/system",
}

// units describes the start order that systemd unit files declare explicitly. It omits the
// implicit ordering between a target and its Wants= dependencies.
type units struct {
	host host
	// files are the units that exist and are not masked.
	files map[string]bool
	// aliases maps alternative names to unit names.
	aliases map[string]string
	// before maps each unit to the units that start before it.
	before map[string][]string
}

func (c *Checker) readUnits() units {
	u := units{host: c.host, files: map[string]bool{}, aliases: map[string]string{}, before: map[string][]string{}}
	decided := map[string]bool{}
	for _, dir := range unitDirs {
		for _, kind := range []string{"service", "target", "mount", "socket"} {
			for _, path := range c.host.glob(dir + "/*." + kind) {
				name := filepath.Base(path)
				if decided[name] {
					continue
				}
				decided[name] = true
				u.read(path, name)
			}
		}
		// Read every drop-in file, because a drop-in can only add to After= and Before= and cannot
		// reset them.
		for _, path := range c.host.glob(dir + "/*.d/*.conf") {
			u.readOrder(path, strings.TrimSuffix(filepath.Base(filepath.Dir(path)), ".d"))
		}
	}
	return u
}

func (u *units) read(path, name string) {
	if link, err := os.Readlink(u.host.path(path)); err == nil {
		switch base := filepath.Base(link); {
		case link == "/dev/null": // masked
			return
		case base != name:
			u.aliases[name] = base
			return
		}
	}
	text, err := u.host.read(path)
	if err == nil && text == "" {
		return // an empty file also masks the unit
	}
	u.files[name] = true
	u.readOrder(path, name)
}

// readOrder adds the After= and Before= settings of a unit file or drop-in. It ignores
// unreadable files, such as dangling links.
func (u *units) readOrder(path, name string) {
	text, err := u.host.read(path)
	if err != nil {
		return
	}
	text = strings.ReplaceAll(text, "\\\n", " ")
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		for other := range strings.FieldsSeq(value) {
			switch strings.TrimSpace(key) {
			case "After":
				u.before[name] = append(u.before[name], other)
			case "Before":
				u.before[other] = append(u.before[other], name)
			}
		}
	}
}

// resolve follows aliases and returns the unit's real name.
func (u units) resolve(name string) string {
	for range len(u.aliases) {
		other, isAlias := u.aliases[name]
		if !isAlias {
			break
		}
		name = other
	}
	return name
}

func (u units) exists(name string) bool { return u.files[u.resolve(name)] }

// isEnabled reports whether the unit exists and another unit wants or requires it.
func (u units) isEnabled(name string) bool {
	if !u.exists(name) {
		return false
	}
	for _, dir := range unitDirs {
		if len(u.host.glob(dir+"/*.wants/"+name))+len(u.host.glob(dir+"/*.requires/"+name)) > 0 {
			return true
		}
	}
	return false
}

// isOrderedAfter reports whether systemd starts the first unit after the second. The order
// can be indirect, through intermediate units. The function assumes that systemd starts
// those intermediate units, which is true of boot targets.
func (u units) isOrderedAfter(name, other string) bool {
	seen := map[string]bool{}
	next := []string{u.resolve(name)}
	for len(next) > 0 {
		at := next[0]
		next = next[1:]
		if seen[at] {
			continue
		}
		seen[at] = true
		if at == u.resolve(other) {
			return true
		}
		for alias, real := range u.aliases {
			if real == at {
				next = append(next, u.predecessors(alias)...)
			}
		}
		next = append(next, u.predecessors(at)...)
	}
	return false
}

func (u units) predecessors(name string) []string {
	var list []string
	for _, other := range u.before[name] {
		list = append(list, u.resolve(other))
	}
	return list
}
