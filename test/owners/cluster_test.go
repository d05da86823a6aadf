//go:build owners

package owners

import (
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
	"syscall"
	"testing"

	"github.com/tarn-csi/tarn/test/inprocess/rig"
	"github.com/tarn-csi/tarn/test/poll"
)

// controllers has the loops of the controller manager that act on claims.
var controllers = []string{
	"persistentvolume-binder-controller", "persistentvolumeclaim-protection-controller", "persistentvolume-protection-controller",
	"garbage-collector-controller", "namespace-controller", "resourcequota-controller", "statefulset-controller", "serviceaccount-controller",
}

// cluster is a control plane on loopback. It has the users admin and operator. The latter runs the plugin.
type cluster struct{ dir string }

func (c cluster) path(name string) string { return filepath.Join(c.dir, name) }

func (c cluster) write(t *testing.T, name, text string) string {
	rig.Must(t, os.WriteFile(c.path(name), []byte(text), 0o600))
	return c.path(name)
}

// as returns the variables for a user's programs.
func (c cluster) as(user string) []string {
	return []string{"KUBECONFIG=" + c.path(user), "HOME=" + c.dir}
}

func freePort(t *testing.T) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	rig.Must(t, err)
	defer l.Close()
	return fmt.Sprint(l.Addr().(*net.TCPAddr).Port)
}

func startCluster(t *testing.T) cluster {
	c := cluster{t.TempDir()}
	etcd, peer, port := "http://127.0.0.1:"+freePort(t), "http://127.0.0.1:"+freePort(t), freePort(t)
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	rig.Must(t, err)
	keyFile := c.write(t, "accounts.key", string(pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})))
	tokens := ""
	for user, group := range map[string]string{"admin": "system:masters", "operator": "operators"} {
		token := rand.Text()
		tokens += fmt.Sprintf("%s,%s,%[2]s,%s\n", token, user, group)
		c.write(t, user, kubeconfig(token, port))
	}
	c.start(t, "etcd", "--data-dir="+c.path("etcd"), "--unsafe-no-fsync", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	c.start(t, "kube-apiserver", "--etcd-servers="+etcd, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+port,
		"--cert-dir="+c.dir, "--service-cluster-ip-range=10.99.0.0/24", "--endpoint-reconciler-type=none", "--authorization-mode=RBAC",
		"--token-auth-file="+c.write(t, "tokens.csv", tokens), "--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+keyFile, "--service-account-signing-key-file="+keyFile, "--disable-admission-plugins=ServiceAccount")
	poll.Retry(t, "the API server", func() error { _, err := c.try(t, "", "get", "--raw=/readyz"); return err })
	c.start(t, "kube-controller-manager", "--kubeconfig="+c.path("admin"), "--secure-port=0", "--leader-elect=false",
		"--pvclaimbinder-sync-period=2s", "--kube-api-qps=200", "--kube-api-burst=400", "--controllers="+strings.Join(controllers, ","))
	poll.Retry(t, "the controller manager", func() error { _, err := c.try(t, "", "get", "serviceaccount", "default"); return err })
	return c
}

func kubeconfig(token, port string) string {
	return fmt.Sprintf(`apiVersion: v1
kind: Config
current-context: it
contexts: [{name: it, context: {cluster: it, user: it}}]
users: [{name: it, user: {token: %s}}]
clusters: [{name: it, cluster: {server: "https://127.0.0.1:%s", certificate-authority: apiserver.crt}}]
`, token, port)
}

// start runs a server until the end of the test. It shows the end of the server's log if the test fails.
func (c cluster) start(t *testing.T, program string, args ...string) {
	log, err := os.Create(c.path(program + ".log"))
	rig.Must(t, err)
	cmd := exec.CommandContext(t.Context(), kubernetes(program), args...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	rig.Must(t, cmd.Start())
	t.Cleanup(func() {
		end := cmd.Wait()
		rig.Must(t, log.Close())
		text, err := os.ReadFile(log.Name())
		if rig.Must(t, err); t.Failed() {
			t.Logf("%s (%v):\n%s", program, end, text[max(0, len(text)-1000):])
		}
	})
}

// try runs kubectl as the administrator.
func (c cluster) try(t *testing.T, input string, args ...string) (string, error) {
	return output(t, c.as("admin"), input, kubernetes("kubectl"), args...)
}

func (c cluster) kubectl(t *testing.T, args ...string) string {
	t.Helper()
	out, err := c.try(t, "", args...)
	rig.Must(t, err)
	return out
}

// create takes YAML objects in the flow style.
func (c cluster) create(t *testing.T, objects ...string) {
	t.Helper()
	_, err := c.try(t, documents(objects), "create", "--filename=-")
	rig.Must(t, err)
}

func documents(objects []string) string { return "---\n" + strings.Join(objects, "\n---\n") + "\n" }

// await polls until a JSONPath of an object has a value.
func (c cluster) await(t *testing.T, namespace, object, path, want string) {
	t.Helper()
	poll.Retry(t, fmt.Sprintf("%s of %s/%s", path, namespace, object), func() error {
		got, err := c.try(t, "", "get", "--namespace="+namespace, object, "--output=jsonpath="+path)
		if err == nil && got != want {
			return fmt.Errorf("it is %q, want %q", got, want)
		}
		return err
	})
}
