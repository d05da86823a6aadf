// Package join connects a machine outside a Kubernetes cluster. With a token, it gets its own certificate,
// the shared keys and its settings. The earlier forms store a shared certificate for a router, or the
// credentials for CSI sidecars on the host.
package join

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const maxSecretBytes = 1 << 20

// The files of a join, in the directory of the configuration.
const (
	kubeconfigFile = "kubeconfig"
	tokenFile      = "cluster-token"
	authorityFile  = "cluster-ca.crt"
	variablesFile  = "tarn.env"
)

// kubeconfigFormat is a format string whose arguments are the server's URL and the namespace.
// The paths in it are relative to the kubeconfig file.
const kubeconfigFormat = `# "tarn join" wrote this file for the controller and its sidecars.
apiVersion: v1
kind: Config
clusters:
- name: cluster
  cluster: {server: %q, certificate-authority: cluster-ca.crt}
users:
- name: tarn-controller
  user: {tokenFile: cluster-token}
contexts:
- name: tarn
  context: {cluster: cluster, user: tarn-controller, namespace: %q}
current-context: tarn
`

// Credentials give the controller access to a cluster.
type Credentials struct {
	files map[string]string
	// suffix is the Helm value nameSuffix, which the chart appends to the names of its objects.
	suffix string
}

// Read parses the Secret tarn-controller-token, as YAML or JSON. Errors never quote the input.
func Read(server string, input io.Reader) (Credentials, error) {
	address, err := kube.ServerAddress(server)
	if err != nil {
		return Credentials{}, err
	}
	var secret struct {
		Metadata struct{ Name, Namespace string }
		Data     map[string]string
	}
	err = yaml.NewDecoder(io.LimitReader(input, maxSecretBytes)).Decode(&secret)
	token, tokenErr := base64.StdEncoding.DecodeString(secret.Data["token"])
	authority, caErr := base64.StdEncoding.DecodeString(secret.Data["ca.crt"])
	suffix, ours := strings.CutPrefix(secret.Metadata.Name, "tarn-controller-token")
	if errors.Join(err, tokenErr, caErr) != nil || !ours || !volume.ValidSubdomain(secret.Metadata.Name) || len(token) == 0 || len(authority) == 0 {
		return Credentials{}, errors.New("the input contains no token: pipe `kubectl -n tarn get secret tarn-controller-token -o yaml` into this command")
	}
	return Credentials{suffix: suffix, files: map[string]string{
		tokenFile: string(token), authorityFile: string(authority),
		kubeconfigFile: fmt.Sprintf(kubeconfigFormat, "https://"+address, secret.Metadata.Namespace),
	}}, nil
}

// Store writes the credentials to dir, and enables the key service in the file tarn.env there.
// It replaces nothing unless the API server accepts the credentials.
func (c Credentials) Store(ctx context.Context, dir string, port int64) error {
	service := config.Default().KeyService
	if err := atomicfile.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	trial, err := os.MkdirTemp(dir, ".join-")
	if err != nil {
		return err
	}
	if err := errors.Join(c.try(ctx, trial), os.RemoveAll(trial)); err != nil {
		return err
	}
	if err := c.write(dir); err != nil {
		return err
	}
	return setVariables(filepath.Join(dir, variablesFile),
		clusterFlags(filepath.Join(dir, kubeconfigFile), fmt.Sprint(port), service.ConfigMap+c.suffix, service.NodeAccount+c.suffix))
}

func clusterFlags(kubeconfig, port, configMap, account string) [][2]string {
	return [][2]string{{"kubeconfig", kubeconfig}, {"key-service-port", port}, {"key-service-config-map", configMap}, {"key-service-node-account", account}}
}

func (c Credentials) write(dir string) error {
	for name, text := range c.files {
		if err := atomicfile.Replace(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return fmt.Errorf("cannot write %s: %w", name, err)
		}
	}
	return nil
}

// try tests the credentials. It writes them to dir and lists PersistentVolumes, which every
// sidecar must be allowed to do.
func (c Credentials) try(ctx context.Context, dir string) error {
	if err := c.write(dir); err != nil {
		return err
	}
	account, err := kube.OpenKubeconfig(filepath.Join(dir, kubeconfigFile))
	if err != nil {
		return err
	}
	client := kube.NewClient(account, "tarn")
	defer client.Close()
	if err = client.Get(ctx, "/api/v1/persistentvolumes?limit=1", nil); err != nil {
		err = fmt.Errorf("cannot use the API server: %w: pass an address of this cluster that the host can reach", err)
	}
	return errors.Join(err, account.Close())
}

// setVariables updates a systemd environment file. For each pair of flag name and value, it
// sets the flag's TARN_ variable, or removes it for an empty value. It keeps the file's other lines.
func setVariables(path string, flags [][2]string) error {
	old, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var lines []string
	for line := range strings.Lines(string(old)) {
		lines = append(lines, strings.TrimSuffix(line, "\n"))
	}
	for _, flag := range flags {
		prefix := config.Variable(flag[0]) + "="
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.HasPrefix(line, prefix) })
		if flag[1] != "" {
			lines = append(lines, prefix+flag[1])
		}
	}
	return atomicfile.Replace(path, []byte(strings.Join(lines, "\n")+"\n"), 0o600)
}
