package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/input"
	"github.com/tarn-csi/tarn/pkg/base/lazy"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// Backup configures backups by restic. It is valid in every mode, because a machine without pools
// prunes the targets that are append-only for the storage hosts.
type Backup struct {
	// Restic is the path of the program. If it is empty, the host's PATH is searched.
	Restic  string         `yaml:"restic"`
	Targets []BackupTarget `yaml:"targets"`
}

// BackupTarget is a restic repository.
type BackupTarget struct {
	// Name selects the target in a StorageClass. Each volume with backups records this name.
	Name string `yaml:"name"`
	// Repository is the address in restic's form. It contains no password.
	Repository string `yaml:"repository"`
	// Secrets is a file of NAME=VALUE lines, or a directory with one file for each variable.
	Secrets string `yaml:"secrets"`
	// BandwidthBytes limits the bytes per second. Zero means no limit.
	BandwidthBytes int64 `yaml:"bandwidthBytes"`
	// AppendOnly is true if the server refuses deletions by this host.
	AppendOnly bool `yaml:"appendOnly"`
	// Timeout is how long restic may run without progress.
	Timeout time.Duration `yaml:"timeout"`
	// Options are the values of restic's flag -o.
	Options []string `yaml:"options"`
	// Installation separates these backups from those of other clusters in the repository. It can be empty.
	Installation string `yaml:"installation"`
	// Disks is DisksAsSegments, or empty for images.
	Disks string `yaml:"disks"`
}

// DisksAsSegments is the value of BackupTarget.Disks with which backups read only the changed parts of a disk.
const DisksAsSegments = "segments"

// Names returns the names of the targets.
func (b Backup) Names() (names []string) {
	for _, t := range b.Targets {
		names = append(names, t.Name)
	}
	return names
}

// Installations returns the installation of each target that has one, by the target's name.
func (b Backup) Installations() map[string]string {
	names := map[string]string{}
	for _, t := range b.Targets {
		if t.Installation != "" {
			names[t.Name] = t.Installation
		}
	}
	return names
}

const secretWord = `([\w-]*[-_])?(pass|password|secret|token|key|sig)`

var (
	repositoryPattern = lazy.Regexp(`^((local:)?/|(s3|rest|sftp|b2|azure|gs|swift|rclone):\S)\PC*$`)
	optionPattern     = lazy.Regexp(`^[a-z0-9]+\.[a-z0-9-]+=\PC*$`)
	passwordPattern   = lazy.Regexp(`(?i)` + strings.Join([]string{
		`(https?://|^s3:(//)?)[^/\s]*:([^/\s]|/[^/\s])+@`, // USER:PASSWORD@HOST; the keys of S3 can contain slashes
		`(://|^\w+:)[^/\s]*:[^/]*@`,
		`(^|[.,?&])` + secretWord + `=`, // an option, a query or a connection string of rclone
		`--` + secretWord + `[= ]`,
		`sshpass +-p`,
	}, "|"))
)

func (c *Config) completeBackup() error {
	b := &c.Backup
	if b.Restic = strings.TrimSpace(b.Restic); b.Restic != "" && !filepath.IsAbs(b.Restic) {
		return invalidSetting("backup.restic", b.Restic, `an absolute path, or "" for the host's restic`)
	}
	for i := range b.Targets {
		t := &b.Targets[i]
		t.Name = input.Word(t.Name)
		if _, isBool := input.Bool(t.Name); isBool || t.Name == "none" {
			return invalidSetting("backup.targets.name", t.Name, "a name such as offsite, which a class cannot mistake for on or off")
		}
		if !volume.ValidPool(t.Name) {
			return invalidSetting("backup.targets.name", t.Name, fmt.Sprintf("1 to %d letters, digits, '-' and '_', with no '-' or '_' at the ends", volume.MaxPoolName))
		}
		if slices.Contains(b.Names()[:i], t.Name) {
			return fault.New(fault.Invalid, "backup.targets.name %q is given twice: give each target its own name", t.Name)
		}
		if err := cmp.Or(t.complete(), t.completeInstallation(), t.completeDisks()); err != nil {
			return fmt.Errorf("backup target %q: %w", t.Name, err)
		}
	}
	return nil
}

// completeInstallation refuses the words that could mean "without a name". Commands use "all" for every installation.
func (t *BackupTarget) completeInstallation() error {
	if t.Installation = input.Word(t.Installation); t.Installation == "" {
		return nil
	}
	if _, isBool := input.Bool(t.Installation); isBool || t.Installation == "none" || t.Installation == "all" || !volume.ValidPool(t.Installation) {
		return invalidSetting("installation", t.Installation, fmt.Sprintf("a name such as production, of at most %d letters, digits, '-' and '_', other than all, none, on or off", volume.MaxPoolName))
	}
	return nil
}

// completeDisks stores the default as "", so that hosts which compare their settings agree, whether or not they name it.
func (t *BackupTarget) completeDisks() error {
	switch t.Disks = input.Word(t.Disks); t.Disks {
	case "", "image":
		t.Disks = ""
	case DisksAsSegments:
	default:
		return invalidSetting("disks", t.Disks, "segments or image")
	}
	return nil
}

// complete quotes no text in its errors, because a mistaken value can be a secret.
func (t *BackupTarget) complete() error {
	const exposed = "contains a password, which logs and the process list would show: remove it, and add it to the target's secrets"
	t.Repository, t.Secrets, t.Timeout = strings.TrimSpace(t.Repository), strings.TrimSpace(t.Secrets), cmp.Or(t.Timeout, 10*time.Minute)
	switch {
	case passwordPattern().MatchString(t.Repository):
		return fault.New(fault.Invalid, "repository %s, such as RESTIC_REST_USERNAME and RESTIC_REST_PASSWORD, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY", exposed)
	case !repositoryPattern().MatchString(t.Repository):
		return fault.New(fault.Invalid, "repository must be an absolute path, or start with s3:, rest:, sftp:, b2:, azure:, gs:, swift: or rclone:, such as s3:https://s3.example.com/bucket")
	case !filepath.IsAbs(t.Secrets):
		return fault.New(fault.Invalid, "secrets must be the absolute path of a file or directory with RESTIC_PASSWORD, such as /etc/tarn/%s.env", t.Name)
	case t.BandwidthBytes != 0 && t.BandwidthBytes < minBandwidthBytes:
		return invalidSetting("bandwidthBytes", strconv.FormatInt(t.BandwidthBytes, 10), "at least 64Ki per second, such as 50Mi, or 0 for no limit")
	case t.Timeout < time.Second || t.Timeout > 24*time.Hour:
		return invalidSetting("timeout", t.Timeout.String(), "from 1s to 24h")
	}
	for i, option := range t.Options {
		switch t.Options[i] = strings.TrimSpace(option); {
		case passwordPattern().MatchString(t.Options[i]):
			return fault.New(fault.Invalid, "option %d %s as a variable", i+1, exposed)
		case !optionPattern().MatchString(t.Options[i]):
			return fault.New(fault.Invalid, "option %d must be KEY=VALUE with a key from `restic options`, such as s3.region=eu-west-1", i+1)
		}
	}
	return nil
}
