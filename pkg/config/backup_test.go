package config

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func withTarget(fields string) string {
	return "backup: {targets: {name: a, secrets: /a, " + fields + "}}"
}

func TestBackupIsValidInEveryMode(t *testing.T) {
	want := []BackupTarget{{"offsite", "/r", "/s", 50 << 20, true, 10 * time.Minute, []string{"s3.region=a"}, "production", "segments"}}
	for _, sample := range []string{"single", "appliance", "node"} {
		c, err := load(t, "--config", samples+"/"+sample+".yaml")
		if err == nil {
			err = c.Parse("", "backup: {targets: {name: ' Offsite', repository: '/r ', secrets: ' /s', bandwidthBytes: 50Mi, appendOnly: yes, options: s3.region=a, installation: ' Production', disks: ' Segments'}}")
		}
		if err == nil {
			err = c.Complete()
		}
		if err != nil || !reflect.DeepEqual(c.Backup.Targets, want) {
			t.Errorf("%s: got %v, %v", sample, c.Backup, err)
		}
	}
}

func TestOnlyNewSettingsChangeTheDigestOfATarget(t *testing.T) {
	released := struct {
		Name, Repository, Secrets string
		BandwidthBytes            int64
		AppendOnly                bool
		Timeout                   time.Duration
		Options                   []string
	}{Name: "a"}
	if digest(reflect.ValueOf(BackupTarget{Name: "a", Disks: DisksAsSegments})) == digest(reflect.ValueOf(released)) {
		t.Error("segments do not change the digest")
	}
	for installation, want := range map[string]bool{"": true, "production": false} {
		if got := digest(reflect.ValueOf(BackupTarget{Name: "a", Installation: installation})) == digest(reflect.ValueOf(released)); got != want {
			t.Errorf("%q: the digest equals that of version 0.4.0: %t", installation, got)
		}
	}
}

func TestBackupAddressesWithoutPasswordAreAccepted(t *testing.T) {
	for _, fields := range []string{
		"repository: '/mnt/my disk'", "repository: 's3:https://[2001:db8::1]:9000/b'", "repository: 'rest:https://me@example.com:8000/'",
		"repository: 'sftp:me@example.com:/home/me@corp/r'", "repository: 'sftp://me@example.com:22//r'", "repository: 'rclone:secret:key'",
		"repository: /r, options: 'sftp.command=ssh -oPasswordAuthentication=no -i /etc/backup-key me@example.com -s sftp'",
	} {
		if _, err := loadText(t, withTarget(fields)); err != nil {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

func TestBackupMistakesAreRefusedWithoutTheSecret(t *testing.T) {
	for want, texts := range map[string][]string{
		"add it to the target's secrets": {
			withTarget("repository: 'rest:https://me:hunter2@example.com/'"),
			withTarget("repository: 'rest:https://me@corp:hunter2 #%@example.com/'"),
			withTarget("repository: 's3:https://id:a/hunter2@example.com/b'"),
			withTarget("repository: 's3:id:/hunter2@example.com/b'"),
			withTarget("repository: 'sftp:me:hunter2@example.com:/r'"),
			withTarget("repository: 'rclone::s3,secret_access_key=hunter2:b'"),
			withTarget("repository: /r, options: s3.secret=hunter2"),
			withTarget("repository: /r, options: 'rclone.args=serve restic --stdio --sftp-pass hunter2'"),
			withTarget("repository: /r, options: 'sftp.command=sshpass -p hunter2 ssh'"),
		},
		"start with s3:":   {withTarget("repository: 'https://example.com/hunter2'"), withTarget("repository: ''")},
		"option 1 must be": {withTarget("repository: /r, options: hunter2")},
		"such as production": {
			withTarget("repository: /r, installation: All"), withTarget("repository: /r, installation: none"),
			withTarget("repository: /r, installation: false"), withTarget("repository: /r, installation: '${CLUSTER}'"),
		},
		"segments or image": {withTarget("repository: /r, disks: segment"), withTarget("repository: /r, disks: true")},
		"at least 64Ki":     {withTarget("repository: /r, bandwidthBytes: 50")},
		"from 1s to 24h":    {withTarget("repository: /r, timeout: 2d")},
		"secrets must be":   {"backup: {targets: {name: a, repository: /r, secrets: RESTIC_PASSWORD=hunter2}}"},
		"given twice":       {"backup: {targets: [{name: a, repository: /r, secrets: /s}, {name: A}]}"},
		"targets.name":      {"backup: {targets: {name: none}}", "backup: {targets: {name: off}}", "backup: {targets: {repository: /r}}"},
		"backup.restic":     {"backup: {restic: bin/restic}"},
		"KEY: VALUE":        {"backup: {targets: ['rest:https://me:hunter2@example.com']}", "backup: rest:https://me:hunter2@example.com"},
	} {
		for _, text := range texts {
			if _, err := loadText(t, text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
				t.Errorf("%s: got %v, want %q", text, err, want)
			}
		}
	}
}
