package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/linux/zfs"
)

// settings is the configuration file and the lines that will be appended to the file.
// Existing lines never change.
type settings struct {
	path, existing, added string
	// current is the result of parsing the existing and the added lines. It can be incomplete.
	current config.Config
	// configured is true if the existing file has a pool, or belongs to a node.
	configured bool
}

func readSettings(path string) (*settings, error) {
	text, err := input.ReadText(path, config.MaxFileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot read configuration: %w", err)
	}
	s := &settings{path: path, existing: text}
	err = s.add("")
	s.configured = len(s.current.Pools)+len(s.current.Hosts) > 0 || s.current.Mode == config.Node
	return s, err
}

func (s *settings) text() string { return s.existing + "\n" + s.added }

func (s *settings) add(lines string) error {
	s.added += lines
	s.current = config.Default()
	return s.current.Parse(s.path, s.text())
}

// load returns the configuration as the daemon will see it.
func (s *settings) load() (config.Config, error) {
	c := s.current
	c.Origin.File = s.path
	c.Pools, c.KMS = slices.Clone(c.Pools), slices.Clone(c.KMS) // CompleteOnHost changes the items
	err := c.CompleteOnHost()
	return c, err
}

// try returns the configuration that more lines would give. It does not add the lines.
func (s *settings) try(lines string) (config.Config, error) {
	trial := *s
	if err := trial.add(lines); err != nil {
		return config.Config{}, err
	}
	return trial.load()
}

// apply adds a line for each of --mode, --protocols, --node-network and --local-only that changes a setting.
// On a host that is already configured, apply only verifies that all flags agree with the
// file.
func (s *settings) apply(o Options) error {
	c := s.current
	protocols, networks := config.NormalizeProtocols(words(o.Protocols...)), words(o.NodeNetworks...)
	for _, flag := range []struct {
		name, line     string
		given, current []string
	}{
		{"--mode", "mode: " + scalar(input.Word(o.Mode)), words(o.Mode), []string{c.Mode}},
		{"--protocols", "protocols: " + list(protocols), protocols, c.Protocols},
		{"--node-network", "nodeNetworks: " + list(networks), networks, c.NodeNetworks},
		{"--local-only", "localOnly: true", switchedOn(o.LocalOnly), switchedOn(c.LocalOnly)},
	} {
		if agrees(flag.given, flag.current) {
			continue
		}
		if s.configured {
			return s.conflict(flag.name)
		}
		if err := s.add(flag.line + "\n"); err != nil {
			return err
		}
	}
	if s.current.Mode == config.Router {
		return errors.New("a router runs in the cluster: on a storage host, pass --mode controller, and then run `tarn join`")
	}
	if s.current.Mode == config.Node && o.Pool != "" {
		return errors.New("a node has no pool: omit --pool")
	}
	name, parent := parsePool(o.Pool)
	addresses := words(o.Addresses...)
	matches := func(p config.Pool) bool {
		samePool := o.Pool == "" || o.Pool == zfs.PoolOf(p.Parent) || p.Parent == parent && (p.Name == name || !strings.Contains(o.Pool, "="))
		return samePool && agrees(addresses, p.Addresses)
	}
	if !s.configured || o.Pool == "" && len(addresses) == 0 || slices.ContainsFunc(c.Pools, matches) || c.Mode == config.Node && agrees(addresses, c.PortalHints) {
		return nil
	}
	return s.conflict("--pool or --address")
}

func (s *settings) conflict(flag string) error {
	return fmt.Errorf("%s differs from %s, which is already set up: omit the flag, or edit the file and run `systemctl restart tarn`", flag, s.path)
}

// agrees reports whether a flag is absent or has the current value.
func agrees(given, current []string) bool { return len(given) == 0 || slices.Equal(given, current) }

// switchedOn returns the value of a boolean flag for agrees. False counts as absent.
func switchedOn(isOn bool) []string {
	if isOn {
		return []string{"true"}
	}
	return nil
}

func words(values ...string) []string {
	return strings.Fields(strings.ReplaceAll(input.Word(strings.Join(values, " ")), ",", " "))
}

// parsePool accepts a ZFS pool, a parent dataset or NAME=PARENT.
func parsePool(text string) (name, parent string) {
	name, parent, named := strings.Cut(text, "=")
	if !named {
		parent = text
	}
	parent = strings.TrimSuffix(strings.TrimSpace(parent), "/")
	if !named {
		name = strings.NewReplacer(".", "-", ":", "-").Replace(zfs.PoolOf(parent))
	}
	if !strings.Contains(parent, "/") {
		parent += "/csi"
	}
	return input.Word(name), parent
}

var plain = regexp.MustCompile(`^\w[\w./-]*$`)

// scalar returns a YAML string, with quotes where they are needed.
func scalar(value string) string {
	if plain.MatchString(value) && value != "null" {
		return value
	}
	return strconv.Quote(value)
}

func list(values []string) string {
	var items []string
	for _, value := range values {
		items = append(items, scalar(value))
	}
	return "[" + strings.Join(items, ", ") + "]"
}
