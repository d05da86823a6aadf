package class

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Normalize converts the known keys and their values to the canonical spelling. It
// does not reject unknown keys or invalid values; the caller must do that. It returns
// fault.Invalid if a key is given in two spellings and the two values differ.
func Normalize(given map[string]string, known []string) (map[string]string, error) {
	m, spelling := map[string]string{}, map[string]string{}
	for _, typed := range slices.Sorted(maps.Keys(given)) {
		key := input.Key(typed, known)
		value := NormalizeValue(key, given[typed])
		if first, twice := spelling[key]; twice && m[key] != value {
			return nil, fault.New(fault.Invalid, "%q and %q set %s to different values: remove one of them", volume.Printable(first), volume.Printable(typed), key)
		}
		m[key], spelling[key] = value, typed
	}
	return m, nil
}

// squashOptions maps the options of exports(5) to the values of parameter squash.
var squashOptions = map[string]string{"no_root_squash": "none", "root_squash": "root", "all_squash": "all"}

// NormalizeValue returns the canonical spelling of a parameter's value. It leaves the rejection of
// an invalid value to the caller.
func NormalizeValue(key, value string) string {
	word := input.Word(value)
	switch key {
	case "pool", "protocol", "fsType", "cloneMode", "kms":
		return word
	case "encryption", "relock":
		return normalizeEncryption(key, value)
	case ParamSnapshots, ParamBackup, ParamBackups:
		return normalizePolicy(word)
	case "squash":
		return cmp.Or(squashOptions[strings.ReplaceAll(word, "-", "_")], word)
	case "mountOptions":
		return strings.Join(input.MountOptions(strings.TrimSpace(value)), ",")
	case "thin", ParamRebind, ParamLocalAccess:
		if b, ok := input.Bool(value); ok {
			return strconv.FormatBool(b)
		}
	case "uid", "gid", "anonuid", "anongid", "zfs.copies":
		if n, ok := input.Int(value); ok {
			return strconv.FormatInt(n, 10)
		}
	case "mode":
		if mode, ok := input.Mode(value); ok {
			return fmt.Sprintf("%04o", mode)
		}
	case "zfs.recordsize", "zfs.volblocksize":
		if n, ok := input.BlockSize(value); ok && n > 0 {
			return formatBlockSize(n)
		}
	default:
		if name, ok := strings.CutPrefix(key, "zfs."); ok {
			return normalizeProperty(name, word)
		}
	}
	return value
}

func normalizeProperty(name, word string) string {
	on, isBool := input.Bool(word)
	_, isNumber := input.Int(word)
	switch {
	// Convert a boolean to on or off only if the property accepts these words. Do not convert 0
	// or 1 for compression, because the user might mean a compression level.
	case !isBool || !strings.HasPrefix(zfsProperties[name].values, "on|off") || isNumber && name == "compression":
		return strings.Join(input.List(word), ",")
	case on:
		return "on"
	}
	return "off"
}

func formatBlockSize(n int64) string {
	switch {
	case n%(1<<20) == 0:
		return fmt.Sprintf("%dM", n>>20)
	case n%(1<<10) == 0:
		return fmt.Sprintf("%dK", n>>10)
	}
	return strconv.FormatInt(n, 10)
}

// propertyValues describes the values of a ZFS property for an error message.
func propertyValues(name string) string {
	switch name {
	case "compression":
		return "on, off, lz4, lzjb, zle, gzip, gzip-1 to gzip-9, zstd, zstd-1 to zstd-19, zstd-fast or a level of it such as zstd-fast-10"
	case "recordsize":
		return "a power of two from 512 to 1M, such as 128K"
	case "volblocksize":
		return "a power of two from 512 to 128K, such as 16K"
	case "copies":
		return "1, 2 or 3"
	case "dedup":
		return `on, off, verify, sha256, sha512, skein, or a checksum with verification such as "sha256,verify"`
	}
	return "one of " + strings.ReplaceAll(zfsProperties[name].values, "|", ", ")
}

func unknownParameter(key string) error {
	if input.Key(key, []string{ParamSelector}) == ParamSelector {
		return fault.New(fault.Invalid, "parameter poolSelector needs a router: use the parameter pool, or enable the router")
	}
	all := KnownParameters()
	advice := ""
	if nearest := cmp.Or(input.Nearest(key, all), input.Nearest("zfs."+key, all)); nearest != "" {
		advice = " (the closest is " + nearest + ")"
	}
	return fault.New(fault.Invalid, "parameter %q is unknown%s; the known parameters are %s", volume.Printable(key), advice, strings.Join(all, ", "))
}
