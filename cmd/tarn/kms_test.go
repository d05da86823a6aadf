package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/kms"
)

func TestKMSServe(t *testing.T) {
	dir := t.TempDir()
	socket, keyFile := filepath.Join(dir, "run/kms.sock"), filepath.Join(dir, "etc/keys")
	serve, rotate := []string{"kms", "serve", "--endpoint", "unix://" + socket, "--key-file", keyFile}, []string{"kms", "rotate", "--key-file", keyFile}
	run := func(ok bool, want string, args ...string) string {
		t.Helper()
		out, err := command(t, args...).CombinedOutput()
		if (err == nil) != ok || !strings.Contains(string(out), want) {
			t.Fatalf("%q: %v: %s", args, err, out)
		}
		return string(out)
	}
	run(true, "Available Commands", "kms")
	run(false, "use `tarn kms rotate`", "kms", "rotat", "--key-file", keyFile)
	run(false, "--key-file is missing", "kms", "rotate")
	run(false, "tarn kms rotate --key-file "+keyFile, serve...)
	run(true, "Added the key 1-", rotate...)

	client, err := kms.New(kms.Config{Name: "local", Socket: socket, Timeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var wrapped []kms.Wrapped
	// The first process is killed, so the second finds a stale socket.
	for _, signal := range []os.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		server := command(t, serve...)
		if err := server.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Process.Kill() })
		if _, err := client.Refresh(t.Context()); err != nil {
			t.Fatal(err)
		}
		if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("the socket is %v, %v", info, err)
		}
		run(false, "another process listens", serve...)
		added := run(true, "Added", rotate...)
		w, err := client.Wrap(t.Context(), []byte("key"))
		if err != nil || !strings.Contains(added, w.KeyID) {
			t.Errorf("after %q: %+v, %v", added, w, err)
		}
		wrapped = append(wrapped, w)
		if key, err := client.Unwrap(t.Context(), wrapped[0]); string(key) != "key" {
			t.Errorf("got %q, %v", key, err)
		}
		if err := server.Process.Signal(signal); err != nil {
			t.Fatal(err)
		}
		if err := server.Wait(); err != nil && signal == syscall.SIGTERM {
			t.Error(err)
		}
	}
	if _, err := os.Lstat(socket); err == nil {
		t.Error("the socket remains after SIGTERM")
	}
}
