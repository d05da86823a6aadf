// Package nfsconf reads nfs.conf(5) as nfs-utils does (support/nfs/conffile.c), including the
// lines that nfs-utils ignores. It does not interpret the settings.
package nfsconf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// File is the main configuration file. The files in File+".d" override it.
const File = "/etc/nfs.conf"

const (
	// maxFiles ends a loop of includes, and maxVariables ends a loop of variables.
	maxFiles     = 256
	maxVariables = 16
	// blanks and spaces are the characters of isblank(3) and isspace(3).
	blanks = " \t"
	spaces = " \t\n\v\f\r"
)

// Value is the value of a setting. The zero value means that the setting is absent.
type Value struct {
	Text string
	// File is the file that sets the value.
	File string
}

// Bool returns the value as a boolean, or fallback if the value is absent or not a boolean.
func (v Value) Bool(fallback bool) bool {
	switch strings.ToLower(v.Text) {
	case "1", "t", "true", "y", "yes", "on":
		return true
	case "0", "f", "false", "n", "no", "off":
		return false
	}
	return fallback
}

// Config holds the settings of all files. The zero value has no settings.
type Config struct{ values map[key]Value }

type key struct{ section, tag string }

func keyOf(section, tag string) key { return key{strings.ToLower(section), strings.ToLower(tag)} }

// Get returns a setting. Names ignore case. A value of the form $NAME refers to the section
// [environment]. Get does not use the variables of the process, because those of the NFS
// daemons are unknown.
func (c Config) Get(section, tag string) Value {
	v := c.values[keyOf(section, tag)]
	file := v.File
	for range maxVariables {
		name, isVariable := strings.CutPrefix(v.Text, "$")
		if !isVariable {
			return Value{v.Text, file}
		}
		if v = c.values[keyOf("environment", name)]; v.File == "" {
			break
		}
	}
	return Value{}
}

// Read reads the configuration of the system whose root directory is root. Missing files are no
// error.
func Read(root string) (Config, error) {
	r := reader{root: root, values: map[key]Value{}}
	// Newer versions of nfs-utils read the vendor's files first. An existing main file in /etc then
	// discards their settings (conf_load_file).
	for _, main := range []string{"/usr" + File, File} {
		text, exists, err := r.read(main)
		if exists {
			clear(r.values)
			err = r.parse(main, text, section{})
		}
		if err == nil {
			err = r.includeDirectory(main + ".d")
		}
		if err != nil {
			return Config{}, err
		}
	}
	return Config{r.values}, nil
}

// reader collects the settings of several files.
type reader struct {
	root   string
	values map[key]Value
	files  int
}

// section is the section that a line belongs to.
type section struct {
	name string
	// open is false before the first header and after a malformed header.
	open bool
	// sub is true after a header such as [server "nas"], whose settings do not apply to [server].
	sub bool
}

// read returns the text of a file, or false if the path is not a regular file.
func (r *reader) read(file string) (string, bool, error) {
	name := filepath.Join(r.root, file)
	info, err := os.Stat(name)
	if isMissing(err) || err == nil && !info.Mode().IsRegular() {
		return "", false, nil
	}
	if r.files++; r.files > maxFiles {
		return "", false, fmt.Errorf("%s is one of more than %d files: look for a file that includes itself", file, maxFiles)
	}
	raw, err := os.ReadFile(name)
	return string(raw), err == nil, err
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ENAMETOOLONG)
}

func (r *reader) include(file string, in section) error {
	text, _, err := r.read(file)
	if err != nil {
		return err
	}
	return r.parse(file, text, in)
}

func (r *reader) includeDirectory(dir string) error {
	entries, err := os.ReadDir(filepath.Join(r.root, dir))
	if err != nil && !isMissing(err) {
		return err
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return compareVersions(a.Name(), b.Name()) })
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), ".") || !strings.HasSuffix(e.Name(), ".conf") {
			continue
		}
		if err := r.include(path.Join(dir, e.Name()), section{}); err != nil {
			return err
		}
	}
	return nil
}

// parse reads the lines of a file. An included file starts in the section of its include line.
func (r *reader) parse(file, text string, in section) error {
	text, _, _ = strings.Cut(text, "\x00")
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "  ")) {
		line, terminated := strings.CutSuffix(line, "\n")
		line = strings.TrimLeft(line, spaces)
		// nfs-utils ignores a last line without a newline.
		if !terminated || line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		if line[0] == '[' {
			in = parseHeader(line[1:])
			continue
		}
		switch tag, value, ok := parseAssignment(line); {
		case !ok || !in.open:
		case strings.EqualFold(tag, "include"):
			name := strings.TrimPrefix(value, "-") // the dash only silences a warning
			if !path.IsAbs(name) {
				name = path.Join(path.Dir(file), name)
			}
			if err := r.include(path.Clean(name), in); err != nil {
				return err
			}
		case !in.sub:
			r.values[keyOf(in.name, tag)] = Value{value, file}
		}
	}
	return nil
}

// parseHeader parses the text after the opening bracket of a section's header.
func parseHeader(text string) section {
	text, _, closed := strings.Cut(text, "]")
	name, argument, _ := strings.Cut(text, `"`)
	return section{name: strings.Trim(name, blanks), open: closed, sub: strings.Contains(argument, `"`)}
}

func parseAssignment(line string) (tag, value string, ok bool) {
	tag, value, ok = strings.Cut(line, "=")
	tag, value = strings.TrimRight(tag, blanks), strings.TrimLeft(value, blanks)
	if value != "" && (value[0] == '"' || value[0] == '\'') {
		value, _, ok = strings.Cut(value[1:], value[:1])
		return tag, value, ok && tag != ""
	}
	if comment := strings.IndexAny(value, "#;"); comment >= 0 {
		value = value[:comment]
	}
	if value != "" {
		value = value[:1] + strings.TrimRight(value[1:], spaces) // nfs-utils never trims the first character
	}
	return tag, value, ok && tag != ""
}
