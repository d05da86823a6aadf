package zfs

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestEachClientKeepsItsTimeout(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "zfs"), []byte("#!/bin/sh\nexec sleep 1\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	timeouts := []time.Duration{time.Hour, time.Millisecond, time.Minute}
	var clients []*Client
	for _, timeout := range timeouts {
		c, err := New(&script{t: t}, timeout)
		if err != nil {
			t.Fatal(err)
		}
		clients = append(clients, c)
	}
	for i, c := range clients {
		if err := c.Destroy(t.Context(), "tarn-absent/v"); (err != nil) != (timeouts[i] < time.Second) {
			t.Errorf("with a timeout of %s, a command of one second gives %v", timeouts[i], err)
		}
	}
}
