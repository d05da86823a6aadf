package config

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
)

// DefaultFile is the configuration file that commands read if --config is not given.
const DefaultFile = "/etc/tarn/tarn.yaml"

// poolFlags lists the flags that define pools on the command line. They replace the
// configuration file for a single command, so they have no environment variables.
var poolFlags = []string{"pool", "address", "chap"}

// Variable returns the name of the environment variable that stands for a flag.
func Variable(flag string) string {
	return "TARN_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// readEnvironment sets the configuration flags from their environment variables. A flag on the
// command line overrides its variable. A command's own flags, such as --yes, have no
// variables.
func (f *Flags) readEnvironment() error {
	settings := pflag.NewFlagSet("settings", pflag.ContinueOnError)
	Bind(settings)
	var errs []error
	settings.VisitAll(func(flag *pflag.Flag) {
		name, value := flag.Name, os.Getenv(Variable(flag.Name))
		if value == "" || f.set.Changed(name) || slices.Contains(poolFlags, name) || name == "config" && len(f.pools) > 0 {
			return
		}
		// For a Service named NAME, Kubernetes sets NAME_PORT=tcp://ADDRESS in every pod of the
		// namespace. Such a variable is not a setting.
		if strings.HasSuffix(name, "-port") && strings.HasPrefix(value, "tcp://") {
			return
		}
		if err := f.set.Set(name, value); err != nil {
			errs = append(errs, fault.New(fault.Invalid, "$%s is %q; %w", Variable(name), value, errors.Unwrap(err)))
		}
	})
	return errors.Join(errs...)
}

// chooseFile returns the configuration file to read, or "" for no file. It skips the default
// file if --pool or --mode node is given. Such a command line needs no file, and must behave
// the same whether or not the default file exists.
func (f *Flags) chooseFile() string {
	if f.set.Changed("config") || len(f.pools) > 0 || input.Word(f.values.Mode) == Node {
		return f.file
	}
	if _, err := os.Lstat(f.defaultFile); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return f.defaultFile
}

// DaemonSocket returns the path of the daemon's CSI socket, for use before hostroot.Enter.
// Endpoint can be a path in the container or on the host. If the path does not exist in the
// container, DaemonSocket returns the same path below HostRoot.
func (c *Config) DaemonSocket() (string, error) {
	path, err := SocketPath(c.Endpoint)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return filepath.Join(c.HostRoot, path), nil
	}
	return path, nil
}
