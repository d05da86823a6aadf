package docs

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/tarn-csi/tarn/pkg/config"
)

// directives lists the allowed names by section, from systemd.unit(5),
// systemd.service(5) and systemd.exec(5). systemd ignores misspelled names.
var directives = map[string]string{
	"Unit": "Description Documentation After Before Wants StartLimitIntervalSec ConditionPathExistsGlob RequiresMountsFor",
	"Service": "Type Environment EnvironmentFile ExecStart Restart RestartSec KillMode RemainAfterExit TimeoutStartSec TimeoutStopSec OOMScoreAdjust OOMPolicy " +
		"RuntimeDirectory RuntimeDirectoryMode RuntimeDirectoryPreserve StateDirectory StateDirectoryMode " +
		"NoNewPrivileges LockPersonality MemoryDenyWriteExecute RestrictRealtime RestrictNamespaces RestrictSUIDSGID RestrictAddressFamilies " +
		"SystemCallArchitectures SystemCallFilter SystemCallErrorNumber CapabilityBoundingSet LimitCORE " +
		"ProtectSystem ProtectHome PrivateTmp PrivateDevices ProtectKernelTunables ProtectKernelModules ProtectKernelLogs " +
		"ProtectControlGroups ProtectClock ProtectHostname ProtectProc",
	"Install": "WantedBy",
}

// ownMounts give a service a mount namespace, which would hide Tarn's mounts from the
// host (exec_needs_mount_namespace in systemd's core/execute.c).
var ownMounts = []string{"ProtectSystem", "ProtectHome", "PrivateTmp", "PrivateDevices", "PrivateMounts", "ProtectKernelTunables",
	"ProtectKernelModules", "ProtectKernelLogs", "ProtectControlGroups", "ProtectClock", "ProtectProc", "ProcSubset", "ReadWritePaths",
	"ReadOnlyPaths", "InaccessiblePaths", "ExecPaths", "NoExecPaths", "BindPaths", "BindReadOnlyPaths", "TemporaryFileSystem",
	"RootDirectory", "RootImage", "DynamicUser", "MountAPIVFS", "PrivateIPC", "LoadCredential"}

// A setting is one line of a unit.
type setting struct{ section, name, value string }

func unit(t *testing.T, name string) (list []setting) {
	t.Helper()
	section := ""
	for line := range strings.Lines(read(t, "deploy/systemd/"+name)) {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		if strings.HasPrefix(line, "[") {
			section = strings.Trim(line, "[]")
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok || strings.HasSuffix(line, "\\") {
			t.Errorf("%s: %q cannot be read", name, line)
		}
		list = append(list, setting{section, key, value})
	}
	return list
}

var units = []string{"tarn.service", "tarn-isolation.service", "tarn-kms.service"}

func TestUnitsSayOnlyWhatSystemdKnows(t *testing.T) {
	for _, name := range units {
		for _, s := range unit(t, name) {
			if !slices.Contains(strings.Fields(directives[s.section]), s.name) {
				t.Errorf("%s: [%s] has no %s", name, s.section, s.name)
			}
		}
	}
}

// systemd logs a warning if a command line uses a variable that is not set.
func TestUnitsSetTheirVariables(t *testing.T) {
	for _, name := range units {
		settings := unit(t, name)
		for _, s := range settings {
			for word := range strings.FieldsSeq(s.value) {
				variable, isVariable := strings.CutPrefix(word, "$")
				if isVariable && !slices.ContainsFunc(settings, func(s setting) bool {
					isRequiredFile := s.name == "EnvironmentFile" && !strings.HasPrefix(s.value, "-")
					return isRequiredFile || s.name == "Environment" && strings.HasPrefix(s.value, variable+"=")
				}) {
					t.Errorf("%s can start without a value of %s", name, word)
				}
			}
		}
	}
}

func TestTheUnitKeepsTheHostsMounts(t *testing.T) {
	for _, s := range unit(t, "tarn.service") {
		if slices.Contains(ownMounts, s.name) {
			t.Errorf("%s would hide tarn's mounts from everybody else", s.name)
		}
	}
}

// Tarn accepts the unit's command line with the sample environment and configuration.
func TestTheUnitStartsTarnWithTheSamples(t *testing.T) {
	var args []string
	for _, s := range unit(t, "tarn.service") {
		if s.name == "ExecStart" {
			args = strings.Fields(s.value)
		}
	}
	_, given, ok := strings.Cut(read(t, "deploy/systemd/tarn.env"), "\nTARN_ARGS=")
	if !ok || len(args) != 4 || args[0] != "/usr/local/bin/tarn" || args[1] != "serve" || args[3] != "$TARN_ARGS" {
		t.Fatalf("the unit starts %q, the environment has %q", args, given)
	}
	args = append([]string{strings.Replace(args[2], "/etc/tarn/tarn.yaml", root+"/deploy/samples/appliance.yaml", 1)}, strings.Fields(given)...)
	set := pflag.NewFlagSet("tarn", pflag.ContinueOnError)
	flags := config.Bind(set)
	if err := set.Parse(args); err != nil {
		t.Fatal(err)
	}
	c, err := flags.Load()
	if err != nil {
		t.Fatal(err)
	}
	// The configuration must use the same directories as the unit.
	if c.Endpoint != "unix:///run/tarn/csi.sock" || c.RunDir != "/run/tarn" || c.StateDir != "/var/lib/tarn" || c.Mode != config.Controller {
		t.Errorf("it is %s in %s and %s, mode %s", c.Endpoint, c.RunDir, c.StateDir, c.Mode)
	}
}
