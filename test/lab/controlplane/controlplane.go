// Package controlplane runs etcd, the API server and the controller manager on loopback, for tests without a guest.
package controlplane

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/test/poll"
)

// Variable names the output of hack/k8s/binaries.
const Variable = "TARN_KUBERNETES"

// Program returns the path of a program of Kubernetes.
func Program(name string) string { return filepath.Join(os.Getenv(Variable), name) }

// Plane has the users admin and operator. The latter has no rights.
type Plane struct{ Dir, Server string }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Start returns a control plane that runs until the end of the test. The flags are those of the controller manager.
func Start(t *testing.T, flags ...string) Plane {
	etcd, peer, port := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t), freePort(t)
	p := Plane{t.TempDir(), "https://127.0.0.1:" + port}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	keyFile := p.Write(t, "accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	tokens := ""
	for user, group := range map[string]string{"admin": "system:masters", "operator": "operators"} {
		token := rand.Text()
		tokens += fmt.Sprintf("%s,%s,%[2]s,%s\n", token, user, group)
		p.Write(t, user, Kubeconfig(p.Server, "apiserver.crt", token, "default"))
	}
	p.Run(t, nil, Program("etcd"), "--data-dir="+p.Path("etcd"), "--unsafe-no-fsync", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	p.Run(t, nil, Program("kube-apiserver"), "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+port,
		"--cert-dir="+p.Dir, "--service-cluster-ip-range=10.99.0.0/24", "--endpoint-reconciler-type=none", "--authorization-mode=RBAC",
		"--token-auth-file="+p.Write(t, "tokens.csv", tokens), "--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile, "--disable-admission-plugins=ServiceAccount")
	poll.Retry(t, "the API server", func() error { _, err := p.Try(t, "", "get", "--raw=/readyz"); return err })
	p.Run(t, nil, Program("kube-controller-manager"), append(flags, "--kubeconfig="+p.Path("admin"), "--secure-port=0", "--leader-elect=false")...)
	poll.Retry(t, "the controller manager", func() error { _, err := p.Try(t, "", "get", "serviceaccount", "default"); return err })
	return p
}

func freePort(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer func() { _ = l.Close() }() // it has no connections
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

// Kubeconfig returns the text of such a file.
func Kubeconfig(server, caFile, token, namespace string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: it
contexts: [{name: it, context: {cluster: it, user: it, namespace: %s}}]
users: [{name: it, user: {token: %s}}]
clusters: [{name: it, cluster: {server: %q, certificate-authority: %s}}]
`, namespace, token, server, caFile)
}

// Path returns that of a file in Dir. A user's kubeconfig has the user's name.
func (p Plane) Path(name string) string { return filepath.Join(p.Dir, name) }

// Write creates a file in Dir, and returns its path.
func (p Plane) Write(t *testing.T, name, text string) string {
	must(t, os.WriteFile(p.Path(name), []byte(text), 0o600))
	return p.Path(name)
}

// As returns the variables for a user's programs.
func (p Plane) As(user string) []string {
	return []string{"KUBECONFIG=" + p.Path(user), "HOME=" + p.Dir}
}

// Process is a running server.
type Process struct {
	PID int
	// Log is the path of its output.
	Log string
	// Kill is idempotent, and waits for the end.
	Kill func()
}

// Run runs a server until the end of the test. It shows the end of the server's log if the test fails.
func (p Plane) Run(t *testing.T, env []string, program string, args ...string) Process {
	log, err := os.CreateTemp(p.Dir, filepath.Base(program)+"-*.log")
	must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = append(os.Environ(), env...), log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, cmd.Start())
	var end error
	kill := sync.OnceFunc(func() { cancel(); end = cmd.Wait() })
	t.Cleanup(func() {
		kill()
		must(t, log.Close())
		text, err := os.ReadFile(log.Name())
		if must(t, err); t.Failed() {
			t.Logf("%s (%v):\n%s", program, end, text[max(0, len(text)-2000):])
		}
	})
	return Process{cmd.Process.Pid, log.Name(), kill}
}

// Try runs kubectl as the administrator.
func (p Plane) Try(t *testing.T, input string, args ...string) (string, error) {
	return Output(t, p.As("admin"), input, Program("kubectl"), args...)
}

// Output runs a program, and returns its output. An error includes all that the program has printed.
func Output(t *testing.T, env []string, input, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var out, messages bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), strings.NewReader(input), &out, &messages
	if err := cmd.Run(); err != nil {
		return out.String(), fmt.Errorf("%s %s: %w\n%s%s", filepath.Base(program), strings.Join(args, " "), err, &out, &messages)
	}
	return out.String(), nil
}
