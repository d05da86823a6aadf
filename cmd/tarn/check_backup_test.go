package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/test/lab/realdaemon"
)

func TestReportChecksBackupsAndHoldsNoSecret(t *testing.T) {
	const target, valid = "{name: a, repository: /r, secrets: DIR/env}", "RESTIC_PASSWORD=sentinel"
	for _, c := range []struct {
		targets, version, secrets string
		mode                      os.FileMode
		want, advice              string
	}{
		{"", "0.14.0", "", 0o600, "[]", ""},
		{target, "0.18.1", valid, 0o600, "[OK OK]", ""},
		{target, "0.14.0", valid, 0o644, "[FAIL WARN]", "install restic 0.17.1"},
		{target, "0.18.1", "sentinel", 0o600, "[OK FAIL]", "NAME=VALUE"},
	} {
		dir := t.TempDir()
		settings := "{mode: node, protocols: nfs, endpoint: DIR/s, stateDir: DIR, runDir: DIR, backup: {restic: DIR/restic, targets: [" + c.targets + "]}}"
		written := errors.Join(
			os.WriteFile(dir+"/tarn.yaml", []byte(strings.ReplaceAll(settings, "DIR", dir)), 0o600),
			os.WriteFile(dir+"/restic", []byte("#!/bin/sh\necho restic "+c.version), 0o700),
			os.WriteFile(dir+"/env", []byte(c.secrets), 0o600), os.Chmod(dir+"/env", c.mode))
		archive, ran := command(t, "report", "-", "--config="+dir+"/tarn.yaml").Output()
		files, err := realdaemon.UnpackReport(bytes.NewReader(archive))
		var findings []check.Finding
		if err := errors.Join(written, ran, err, json.Unmarshal([]byte(files["checks.json"]), &findings)); err != nil {
			t.Fatal(err)
		}
		var got []check.Status
		for _, f := range findings {
			if f.Name == "tool restic" || strings.HasPrefix(f.Name, "backup") {
				got = append(got, f.Status)
			}
		}
		if fmt.Sprint(got) != c.want || !strings.Contains(files["checks.json"], c.advice) || strings.Contains(fmt.Sprint(files), "sentinel") {
			t.Errorf("%v: the report has a secret or the wrong findings: %v", c, findings)
		}
	}
}
