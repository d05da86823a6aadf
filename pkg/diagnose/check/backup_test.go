package check

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/tarn-csi/tarn/pkg/config"
)

func doubtsOf(c *Checker, repository string) string {
	return strings.Join(addressDoubts(c.host, config.BackupTarget{Repository: repository}, c.cfg.Pools), "\n")
}

func TestADoubtfulRepositoryGetsAWarning(t *testing.T) {
	links := t.TempDir()
	c := newTestChecker(t, files{"proc/self/mountinfo": "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n" +
		"2 1 0:2 / /tank rw - zfs tank rw\n3 2 0:3 / /tank/usb rw - zfs usb/a rw\n4 2 8:2 / /tank/disk rw - ext4 /dev/sdb rw\n" +
		"5 1 0:4 / " + links + "/data rw - zfs tank/other rw\n"}, nil)
	if err := errors.Join(os.Mkdir(links+"/data", 0o700), os.Symlink("data", links+"/link")); err != nil {
		t.Fatal(err)
	}
	for want, repositories := range map[string][]string{
		"a server and then a bucket": {"s3://bucket@us-east-1/", "s3://bucket@us-east-1/path", "s3://bucket/path", "s3:bucket", "s3:https://s3.example.com/", "s3:/bucket"},
		"does not expand":            {"s3:https://s3.example.com/${BUCKET}", "b2:$BUCKET:a", "/mnt/$(NAME)", "gs:{{ .bucket }}:/", "azure:<container>:/"},
		"in the ZFS pool tank":       {"/tank", "/tank/backups/new", "local:/tank/usb2/", "/mnt/../tank/a", links + "/link/new/repository"},
		"": {
			"s3:https://s3.example.com/bucket", "s3:s3.example.com/bucket/a@b", "s3://s3.example.com/bucket", "s3:http://minio:9000/a", "s3:minio/a",
			"sftp:me@example.com:/tank/a", "/tanker", "/tank/usb/a", "/tank/disk", "/mnt/share$/a",
		},
	} {
		for _, repository := range repositories {
			if got := doubtsOf(c, repository); !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("%s: got %q, want %q", repository, got, want)
			}
		}
	}
	if got := doubtsOf(newTestChecker(t, nil, nil), "/a"); !strings.Contains(got, "cannot find the filesystem") {
		t.Errorf("without a mount table: %q", got)
	}
}

func TestAnS3AddressNeedsItsServer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		server := rapid.StringMatching(`(https?://|//)?[a-z]+\.[a-z]+(:\d+)?`).Draw(t, "server")
		bucket, path := rapid.StringMatching(`[a-z][a-z\d-]+`).Draw(t, "bucket"), rapid.StringMatching(`(/[\w@.]*){0,2}`).Draw(t, "path")
		for repository, want := range map[string]int{"s3:" + server + "/" + bucket + path: 0, "s3://" + bucket + path: 1, "s3:" + server: 1} {
			if got := addressDoubts(host{}, config.BackupTarget{Repository: repository}, nil); len(got) != want {
				t.Fatalf("%s: got %q", repository, got)
			}
		}
	})
}

// An address can hold a secret that the configuration has not detected.
func FuzzAddressDoubts(f *testing.F) {
	f.Add("s3://", "@a/${B}")
	f.Fuzz(func(t *testing.T, before, after string) {
		if got := addressDoubts(host{}, config.BackupTarget{Repository: before + "hunter2" + after}, nil); strings.Contains(strings.Join(got, ""), "hunter2") {
			t.Errorf("a warning quotes the address: %q", got)
		}
	})
}

func TestATargetHasOneLineWithAllWarnings(t *testing.T) {
	for _, c := range []struct {
		password, repository string
		daemon               []string
		mode                 os.FileMode
		err                  error
		status               Status
		want                 []string
	}{
		{password: "hunter2", status: OK},
		{password: "hunter2 # new", repository: "/${A}", daemon: []string{"set a name"}, status: Warn, want: []string{"a comment", "restic key add", "not expand", "set a name"}},
		{password: "hunter2;", mode: 0o044, status: Warn, want: []string{"every user", "a semicolon"}},
		{password: "hunter2", err: errors.New("no such call"), status: Warn, want: []string{"no such call"}},
		{repository: "/${A}", status: Fail, want: []string{"missing or empty", "not expand"}},
	} {
		dir, cfg := t.TempDir(), config.Config{}
		file := filepath.Join(dir, "RESTIC_PASSWORD")
		if err := errors.Join(os.WriteFile(file, []byte(c.password), 0o600), os.Chmod(file, 0o600|c.mode), os.Chmod(dir, 0o755)); err != nil {
			t.Fatal(err)
		}
		cfg.Backup.Targets = []config.BackupTarget{{Name: "other"}, {Name: "a", Repository: c.repository, Secrets: dir}}
		b := OpenBackup(cfg)
		f := b.target(t.Context(), b.targets[1], func(context.Context, string) ([]string, error) { return c.daemon, c.err })
		for _, words := range append(c.want, "") {
			if f.Status != c.status || !strings.Contains(f.Found, words) || strings.Contains(f.Found, "hunter2") {
				t.Errorf("got %+v, want %s and %q", f, c.status, words)
			}
		}
	}
}
