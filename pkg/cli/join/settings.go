package join

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/config"
)

// settings is a configuration file and its meaning.
type settings struct {
	config.Config
	text string
}

func readSettings(path string) (settings, error) {
	text, err := input.ReadText(path, config.MaxFileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return settings{}, fmt.Errorf("cannot read configuration: %w", err)
	}
	return parseSettings(path, text)
}

func parseSettings(path, text string) (settings, error) {
	s := settings{config.Default(), text}
	s.Origin.File = path
	switch err := s.Parse(path, text); {
	case err != nil:
		return s, err
	case !s.HasPools() || len(s.Pools) == 0:
		return s, fmt.Errorf("%s serves no pool: run `tarn init --mode controller` first", path)
	}
	err := cmp.Or(checkNoCluster(&s.Config, path), s.CompleteOnHost())
	return s, err
}

func checkNoCluster(c *config.Config, path string) error {
	if c.Kubeconfig != "" || c.MasterKeySecret != "" || c.KeyService.Port != 0 {
		return fmt.Errorf("a host behind a router does not use the API server: remove kubeconfig, masterKeySecret and keyService from %s", path)
	}
	return nil
}

// withListeners appends the missing ports of the directory and for routers. Existing lines never change.
func (s settings) withListeners() (settings, error) {
	for _, l := range []struct {
		section, key string
		port         int
		isSet        bool
	}{
		{"directory", "address", config.DefaultDirectoryPort, s.Directory.Address != ""},
		{"router", "port", config.DefaultRouterPort, s.Routing.Port != 0},
	} {
		if l.isSet {
			continue
		}
		longer, err := parseSettings(s.Origin.File, fmt.Sprintf("%s\n%s:\n  %s: %d\n", s.text, l.section, l.key, l.port))
		if err != nil {
			return s, fmt.Errorf("cannot append a section %s to %s: set %[1]s.%[3]s to %[4]d there, and run this command again", l.section, s.Origin.File, l.key, l.port)
		}
		s = longer
	}
	return s, nil
}

// routerEntries returns a line of router.pools for each pool.
func (s settings) routerEntries() string {
	var lines strings.Builder
	for _, p := range s.Pools {
		var hosts []string
		for _, server := range s.directoriesOf(p) {
			if host, usual := strings.CutSuffix(server, fmt.Sprint(":", config.DefaultDirectoryPort)); usual {
				server = strings.Trim(host, "[]")
			}
			hosts = append(hosts, strconv.Quote(server))
		}
		fmt.Fprintf(&lines, "    - {name: %q, hosts: [%s]}\n", p.Name, strings.Join(hosts, ", "))
	}
	return lines.String()
}

// directoriesOf returns the hosts that can have a pool, as HOST:PORT.
func (s settings) directoriesOf(p config.Pool) []string {
	if len(s.Directory.Servers) > 0 {
		return s.Directory.Servers
	}
	host, port, _ := net.SplitHostPort(s.Directory.Address) // Complete has validated the address
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = p.Addresses[0]
	}
	return []string{net.JoinHostPort(host, port)}
}
