package main

import (
	"regexp"
	"testing"
)

func TestBackupPasswordNeedsNoConfiguration(t *testing.T) {
	t.Parallel()
	cmd := command(t, "backup", "password")
	cmd.Env = append(cmd.Env, "TARN_CONFIG="+t.TempDir()+"/missing.yaml")
	if out, err := cmd.CombinedOutput(); err != nil || !regexp.MustCompile(`^[a-z\d-]{35}\n$`).Match(out) {
		t.Errorf("got %q, %v", out, err)
	}
}
