package config

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// Origin records where the settings of a Config came from.
type Origin struct {
	// File is the configuration file, or "".
	File string
	// Explicit lists the keys whose values differ from the defaults. Flags lists those that a flag
	// or its variable has changed.
	Explicit, Flags []string
	// ListsHosts is true if Config.Hosts is from the file itself, and not from its shared settings.
	ListsHosts bool
	// Replaced lists the settings in the file that the list of hosts has replaced.
	Replaced []string
}

// Summary identifies the settings of a process without their values. A daemon sends it to
// commands of other versions, so the only allowed change is a new optional field.
type Summary struct {
	File     string             `json:"file,omitempty"`
	Settings map[string]Setting `json:"settings"`
}

// Setting identifies the value of one key.
type Setting struct {
	Digest string `json:"digest"`
	// Explicit is false for a default, and Flag is true for the value of a flag or a variable.
	Explicit bool `json:"explicit,omitempty"`
	Flag     bool `json:"flag,omitempty"`
}

// Summary returns the summary of a configuration that CompleteOnHost has completed.
func (c *Config) Summary() Summary {
	s := Summary{File: c.Origin.File, Settings: map[string]Setting{}}
	for key, digest := range c.digests() {
		s.Settings[key] = Setting{digest, slices.Contains(c.Origin.Explicit, key), slices.Contains(c.Origin.Flags, key)}
	}
	return s
}

// commandKeys are the settings that a command can get as flags without describing another daemon.
var commandKeys = []string{"endpoint", "hostRoot", "logFormat", "logLevel", "mode"}

// Differences returns the sorted keys in which a running daemon differs from a command. It omits
// the daemon's flags unless the command has them too, because a command in a shell does not get
// the flags of a systemd unit. It also omits the defaults, which can depend on those flags.
func (s Summary) Differences(daemon Summary) []string {
	all := maps.Clone(s.Settings)
	maps.Copy(all, daemon.Settings)
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(key string) bool {
		ours, theirs := s.Settings[key], daemon.Settings[key]
		return ours.Digest == theirs.Digest || !ours.Explicit && !theirs.Explicit ||
			theirs.Flag && !ours.Flag || ours.Flag && slices.Contains(commandKeys, key)
	})
	// Omit a list if one of its items is named.
	return slices.DeleteFunc(slices.Clone(keys), func(list string) bool {
		return slices.ContainsFunc(keys, func(key string) bool { return strings.HasPrefix(key, list+"[") })
	})
}

// SharesFile reports whether a daemon on another endpoint runs with an older state of the
// command's file.
func (s Summary) SharesFile(daemon Summary) bool {
	return s.File != "" && s.File == daemon.File && !s.Settings["endpoint"].Flag && s.Settings["mode"].Digest == daemon.Settings["mode"].Digest
}

// digests returns a digest of each setting, by a key such as "directory.address". Pools and KMS
// plugins are keyed by their names, as in "kms[local]".
func (c *Config) digests() map[string]string {
	digests := map[string]string{}
	var visit func(key string, v reflect.Value)
	visit = func(key string, v reflect.Value) {
		switch {
		case v.Kind() == reflect.Struct:
			names, fields := settingsOf(v)
			for _, name := range names {
				visit(strings.TrimPrefix(key+"."+name, "."), fields[name])
			}
		case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
			var names []string
			for i := range v.Len() {
				names = append(names, input.Word(v.Index(i).FieldByName("Name").String()))
				digests[key+"["+names[i]+"]"] = digest(v.Index(i))
			}
			digests[key] = digest(reflect.ValueOf(names)) // the order selects the default
		default:
			digests[key] = digest(v)
		}
	}
	visit("", reflect.ValueOf(*c))
	return digests
}

func digest(v reflect.Value) string {
	text := fmt.Sprintf("%q", v.Interface())
	// Version 0.6.0 omits these last two fields if they are empty, and its daemon must match a newer command with the same file.
	if t, isTarget := v.Interface().(BackupTarget); isTarget && t.Installation == "" && t.Disks == "" {
		text = strings.TrimSuffix(text, ` "" ""}`) + "}"
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(text)))
}

// changedKeys returns the keys of after whose digests differ from those in before.
func changedKeys(before, after map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(key string) bool { return before[key] == after[key] })
}
