package scripts

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestThePackageRefusesSettingsThatWouldStopTheDaemon(t *testing.T) {
	const (
		own, variables, shared = "etc/tarn/tarn.yaml", "etc/tarn/tarn.env", "var/lib/tarn/shared.yaml"
		hostKey, standby       = "var/lib/tarn/certs/host/tls.key", "replication:\n  standby: {host: '192.0.2.11', interval: 1h}\n"
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		files files
		want  string
	}{
		"a new machine":           {},
		"a copy of the sample":    {files: files{own: "directory:\n  certDir: /var/lib/tarn/certs/host\nreplication:\n  standby:\n    host: \"\"\n    # host: 192.0.2.11"}},
		"the list from the start": {files: files{own: "hostName: a", shared: `sharedCertificates: "true"`}},
		"a switched first host":   {files: files{own: standby + "hosts: [{pools: [{standbyEvery: 5m}]}]\r\nsharedCertificates: No\r\n", hostKey: ""}},
		"a switched other host":   {files: files{own: standby, shared: "standbyEvery: 5m0s\nsharedCertificates: \"false\"", hostKey: ""}},
		"ordinary ports":          {files: files{own: "pools: [{iscsiPort: 3260, nvmePort: 0}] # port: 03260"}},

		"sidecars":               {files{"etc/tarn/cluster-token": ""}, "runs the CSI sidecars"},
		"a host":                 {files{hostKey: ""}, "shared certificate in /var/lib/tarn/certs/host"},
		"a node":                 {files{"var/lib/tarn/certs/node/tls.key": ""}, "Switch to the list of hosts"},
		"an unfinished switch":   {files{own: "# sharedCertificates: false", shared: `sharedCertificates: "true"`, hostKey: ""}, "shared certificate"},
		"another stateDir":       {files{own: "stateDir: /srv/t", "srv/t/certs/host/tls.key": ""}, "shared certificate in /srv/t/certs/host"},
		"an own CA":              {files{own: `directory: {certDir: "/etc/ssl/tarn"}`, "etc/ssl/tarn/tls.key": ""}, "shared certificate in /etc/ssl/tarn"},
		"a variable":             {files{variables: "TARN_DIRECTORY_CERT_DIR=/srv/c", "srv/c/tls.key": ""}, "shared certificate in /srv/c"},
		"a flag":                 {files{variables: "TARN_ARGS=--directory-server 192.0.2.10"}, "has a flag or a variable"},
		"a server in a variable": {files{variables: "TARN_DIRECTORY_SERVER=192.0.2.10"}, "has a flag or a variable"},
		"a standby of its own":   {files{own: standby, shared: `sharedCertificates: "false"`}, "set standbyEvery"},
		"an octal port":          {files{own: "pools: [{iscsiPort: 03260}]"}, "has a leading zero"},
		"an octal flag":          {files{variables: "TARN_ARGS=--iscsi-port 03260"}, "has a leading zero"},
	} {
		root := t.TempDir()
		for path, text := range c.files {
			path = filepath.Join(root, path)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		script := exec.CommandContext(t.Context(), "../../deploy/package/preinstall", "upgrade")
		script.Env = append(os.Environ(), "DPKG_ROOT="+root)
		if out, err := script.CombinedOutput(); (err == nil) != (c.want == "") || !strings.Contains(string(out), c.want) {
			t.Errorf("%s gives %v, want %q:\n%s", name, err, c.want, out)
		}
	}
}
