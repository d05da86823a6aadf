package config

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// MaxFileBytes is the size limit of a configuration file.
	MaxFileBytes = 1 << 20
	// maxKeys is the maximum number of keys in a YAML mapping. The YAML library compares every
	// pair of keys, so a huge mapping would be very slow to decode.
	maxKeys = 1000
	// maxValues bounds the expansion of YAML aliases.
	maxValues = 100_000
	// wholeFile replaces the setting's name in error messages that concern the entire file.
	wholeFile = "the configuration"
)

// Read loads the settings from a YAML file into c. Errors include the line number and the
// setting's name.
func (c *Config) Read(path string) error {
	text, err := input.ReadText(path, MaxFileBytes)
	if err != nil {
		return fmt.Errorf("cannot read configuration: %w", err)
	}
	return c.Parse(path, text)
}

// Parse is like Read, but takes the file's text. The path appears only in messages.
func (c *Config) Parse(path, text string) error {
	if err := c.includeShared(text); err != nil {
		return err
	}
	return c.parse(path, text)
}

func (c *Config) parse(path, text string) error {
	var r reader
	if err := r.document(text, c); err != nil {
		return fault.New(fault.Invalid, "%s: %w", path, err)
	}
	c.Origin.Replaced = r.replaced
	c.Origin.ListsHosts = slices.Contains(r.keys, "hosts.name")
	c.normalize()
	return nil
}

// Decode reads another YAML file of Tarn into a pointer to a struct. It accepts the same spellings
// as Parse, and has the same limits and messages.
func Decode(text string, to any) error { return new(reader).document(text, to) }

// parseDocument parses the text as a single YAML document. It skips empty documents, and
// returns nil if all documents are empty.
func parseDocument(text string) (*yaml.Node, error) {
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return nil, errors.New("the file is not UTF-8 text: check that it is the right file, and save it as UTF-8")
	}
	var root *yaml.Node
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		var doc yaml.Node
		switch err := decoder.Decode(&doc); {
		case errors.Is(err, io.EOF):
			return root, nil
		case err == nil && isNull(doc.Content[0]):
			continue
		case root != nil && err == nil:
			return nil, errors.New("more than one YAML document: put all settings into the first document")
		case err != nil:
			return nil, syntaxError(text, err)
		}
		root = doc.Content[0]
		if err := checkKeys(root); err != nil {
			return nil, err
		}
	}
}

// syntaxError adds advice to an error of the YAML parser.
func syntaxError(text string, err error) error {
	advice := `write one YAML document of KEY: VALUE lines, indent with spaces instead of tabs, and quote values such as "[::1]:9805"`
	// Point out a no-break space, because the user cannot see it. Text copied from a web page
	// often contains this character.
	if before, _, found := strings.Cut(text, "\u00a0"); found {
		advice = fmt.Sprintf("replace the no-break space in line %d with a space", strings.Count(before, "\n")+1)
	}
	return fmt.Errorf("the file is not valid YAML (%s): %s", strings.TrimPrefix(err.Error(), "yaml: "), advice)
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// checkKeys refuses duplicate keys and oversized mappings in a tree.
func checkKeys(n *yaml.Node) error {
	lines := map[string]int{}
	for i, child := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 0 {
			if first, twice := lines[child.Value]; twice {
				return fmt.Errorf("line %d: %q is already set in line %d: remove one of the two lines", child.Line, volume.Printable(child.Value), first)
			}
			if lines[child.Value] = child.Line; len(lines) > maxKeys {
				return fmt.Errorf("line %d: more than %d keys: check that you passed the right file", child.Line, maxKeys)
			}
		}
		if err := checkKeys(child); err != nil {
			return err
		}
	}
	return nil
}

// reader copies a YAML tree into the fields of a struct.
type reader struct {
	values int
	// keys lists the paths of the settings that the file names.
	keys []string
	// isConfig is true for a Config, and replaced then lists the keys that skipReplaced has recorded.
	isConfig bool
	replaced []string
}

func (r *reader) document(text string, to any) error {
	root, err := parseDocument(text)
	if err != nil || root == nil {
		return err
	}
	_, r.isConfig = to.(*Config)
	return r.value("", root, reflect.ValueOf(to).Elem())
}

func (r *reader) value(key string, n *yaml.Node, to reflect.Value) error {
	if r.values++; r.values > maxValues {
		return fmt.Errorf("line %d: more than %d values: check that you passed the right file", n.Line, maxValues)
	}
	r.keys = append(r.keys, key)
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	switch {
	case isNull(n):
		return nil
	case to.Kind() == reflect.Struct || to.Kind() == reflect.Map:
		return r.mapping(key, n, to)
	case to.Kind() == reflect.Slice:
		return r.list(key, n, to)
	}
	return r.scalar(key, n, to)
}

func (r *reader) mapping(key string, n *yaml.Node, to reflect.Value) error {
	names, fields := settingsOf(to)
	var entries map[string]yaml.Node // the library resolves merge keys
	if n.Kind != yaml.MappingNode || n.Decode(&entries) != nil {
		want := "lines of the form KEY: VALUE"
		if len(names) > 0 {
			want += ", with keys such as " + strings.Join(names[:min(3, len(names))], ", ")
		}
		return invalidValue(cmp.Or(key, wholeFile), n, want)
	}
	if to.Kind() == reflect.Map {
		to.Set(reflect.MakeMap(to.Type()))
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		entry, path := entries[name], strings.TrimPrefix(key+"."+volume.Printable(name), ".")
		field, known := fields[name]
		switch {
		case to.Kind() == reflect.Map:
			field = reflect.New(to.Type().Elem()).Elem()
		case r.isConfig && r.skipReplaced(path, &entry):
			continue
		case r.isConfig && slices.Contains(replacedSections, path):
			field = reflect.ValueOf(&struct{}{}).Elem()
		case !known:
			return fmt.Errorf("line %d: setting %q is unknown: %s", keyLine(n, name), path, suggest(name, names))
		}
		if err := r.value(path, &entry, field); err != nil {
			return err
		}
		if to.Kind() == reflect.Map {
			to.SetMapIndex(reflect.ValueOf(name), field)
		}
	}
	return nil
}

// settingsOf returns a struct's YAML keys in declaration order, and a map from each key to
// its field.
func settingsOf(v reflect.Value) (names []string, fields map[string]reflect.Value) {
	fields = map[string]reflect.Value{}
	for i := 0; v.Kind() == reflect.Struct && i < v.NumField(); i++ {
		if name := v.Type().Field(i).Tag.Get("yaml"); name != "-" {
			names, fields[name] = append(names, name), v.Field(i)
		}
	}
	return names, fields
}

func keyLine(mapping *yaml.Node, key string) int {
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return pair[0].Line
		}
	}
	return mapping.Line
}

func suggest(key string, known []string) string {
	if len(known) == 0 {
		return "remove its section"
	}
	if nearest := input.Nearest(key, known); nearest != "" {
		return "use " + nearest
	}
	return "check its indentation, or use one of " + strings.Join(known, ", ")
}

// list reads a YAML sequence into a slice. It treats a single value as a sequence with one
// item.
func (r *reader) list(key string, n *yaml.Node, to reflect.Value) error {
	items := n.Content
	if n.Kind != yaml.SequenceNode {
		items = []*yaml.Node{n}
	}
	to.Set(reflect.MakeSlice(to.Type(), 0, len(items)))
	for _, item := range items {
		if isNull(item) {
			continue
		}
		// Unwrap a nested one-item sequence, because YAML parses an unquoted IPv6 address such as
		// [2001:db8::10] as a sequence.
		if item.Kind == yaml.SequenceNode && len(item.Content) == 1 {
			item = item.Content[0]
		}
		element := reflect.New(to.Type().Elem()).Elem()
		if err := r.value(key, item, element); err != nil {
			return withHostName(key, item, err)
		}
		to.Set(reflect.Append(to, element))
	}
	return nil
}

// withHostName adds the host's name to an error about an item of the list of hosts.
func withHostName(key string, item *yaml.Node, err error) error {
	if key != "hosts" || item.Kind != yaml.MappingNode {
		return err
	}
	for pair := range slices.Chunk(item.Content, 2) {
		if pair[0].Value == "name" && pair[1].Value != "" {
			return Host{Name: pair[1].Value}.Invalid(err)
		}
	}
	return err
}

func (r *reader) scalar(key string, n *yaml.Node, to reflect.Value) error {
	switch field := to.Addr().Interface().(type) {
	case *bool:
		var ok bool
		if *field, ok = input.Bool(n.Value); !ok {
			return invalidValue(key, n, input.WantBool)
		}
	case *time.Duration:
		var ok bool
		if *field, ok = input.Duration(n.Value); !ok {
			return invalidValue(key, n, input.WantDuration)
		}
	case *int64, *uint16:
		var literal int64
		isLiteral := n.Decode(&literal) == nil
		number, want := readNumber(key, n.Value, literal, isLiteral)
		if want != "" {
			return invalidValue(key, n, want)
		}
		to.Set(reflect.ValueOf(number).Convert(to.Type()))
	default:
		if n.Decode(field) != nil {
			return invalidValue(key, n, "a single value, in quotes if it contains brackets, braces or a colon")
		}
	}
	return nil
}

func invalidValue(key string, n *yaml.Node, want string) error {
	found := fmt.Sprintf("%q", volume.Printable(n.Value))
	switch {
	case n.Kind == yaml.SequenceNode:
		found = "a list"
	case n.Kind == yaml.MappingNode:
		found = "a mapping"
	case key == wholeFile, key == "backup", key == "backup.targets":
		found = "plain text" // do not quote the content, because it could be a secret key or contain a password
	}
	return fmt.Errorf("line %d: %s is %s; it must be %s", n.Line, key, found, want)
}
