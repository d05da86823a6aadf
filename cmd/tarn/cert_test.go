package main

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/directory/server"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
	"github.com/tarn-csi/tarn/test/lab/markdown"
)

// The test runs the manual's commands beside a directory that keeps running. It does not run
// kubectl, whose Secrets deliver the same files.
func TestManualReplacesALeakedCertificate(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile("../../docs/shared-certificates.md")
	check(err)
	t.Chdir(t.TempDir())
	check(errors.Join(certs.Create("installed", nil), os.CopyFS("leaked", os.DirFS("installed/node"))))
	open := func(dir string) *certs.Source {
		files, err := certs.Open(dir, quiet.Logger())
		check(err)
		t.Cleanup(func() { check(files.Close()) })
		return files
	}
	host, node, leaked := open("installed/host"), open("installed/node"), open("leaked")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	ctx, cancel := context.WithCancel(t.Context())
	var work errgroup.Group
	defer func() { cancel(); check(work.Wait()) }()
	s := server.New(quiet.Logger())
	check(s.Publish(nil))
	work.Go(func() error { return s.Serve(ctx, l, host.Server()) })
	query := func(files *certs.Source) error {
		return subscriber.Query(ctx, subscriber.Options{Servers: []string{l.Addr().String()}, TLS: files.Client})[0].Err
	}
	check(query(leaked))

	page := markdown.Parse(string(text))
	for _, block := range page.Section("replace-a-leaked-certificate") {
		commands, err := block.Commands()
		check(err)
		for _, c := range commands {
			args := strings.Fields(strings.NewReplacer("/var/lib/tarn/certs", "installed", "~/tarn-keys/", "", "$HOME/tarn-keys/", "").Replace(strings.Join(c.Argv[1:], " ")))
			switch c.Argv[0] {
			case "tarn":
				root := rootCommand()
				root.SetOut(io.Discard)
				root.SetArgs(args)
				check(root.ExecuteContext(ctx))
			case "cp":
				check(exec.CommandContext(ctx, "cp", args...).Run())
			case "kubectl":
				for _, arg := range args {
					if dir, ok := strings.CutPrefix(arg, "--from-file="); ok {
						check(query(open(dir)))
					}
				}
			default:
				t.Fatalf("line %d has the unknown command %q", c.Line, c.Argv)
			}
		}
	}

	check(query(node))
	// Anyone with the leaked key can get the new CA's certificate, which is public.
	check(exec.CommandContext(ctx, "cp", "installed/node/ca.crt", "leaked").Run())
	if err := query(leaked); err == nil || !strings.Contains(err.Error(), "remote error: tls") {
		t.Errorf("the leaked certificate gives %v", err)
	}
}
