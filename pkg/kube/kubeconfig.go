package kube

import (
	"cmp"
	"fmt"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"go.yaml.in/yaml/v3"
)

// ServerAddress returns the host and port in the URL of an API server. The scheme is optional.
func ServerAddress(server string) (string, error) {
	text := strings.TrimSpace(server)
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || strings.Trim(u.Path, "/") != "" {
		return "", fmt.Errorf("the API server is %q; it must be https://HOST:PORT, as `kubectl cluster-info` shows", server)
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")), nil
}

// OpenKubeconfig reads the API credentials of a process that runs in no pod. The
// kubeconfig must have exactly one context. Its token and CA must be files in the kubeconfig's
// directory.
func OpenKubeconfig(path string) (*Account, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("cannot read the kubeconfig: %w", err)
	}
	var k struct {
		Clusters []struct{ Cluster map[string]string }
		Users    []struct{ User map[string]string }
		Contexts []struct{ Context map[string]string }
	}
	unsupported := fmt.Errorf("kubeconfig %s is not supported, because Tarn needs exactly one context with a namespace, and the token and the CA as files beside the kubeconfig", path)
	if yaml.Unmarshal(raw, &k) != nil || len(k.Clusters) != 1 || len(k.Users) != 1 || len(k.Contexts) != 1 {
		return nil, unsupported
	}
	dir := filepath.Dir(path)
	a := &Account{
		Namespace: k.Contexts[0].Context["namespace"],
		tokenFile: strings.TrimPrefix(k.Users[0].User["tokenFile"], dir+"/"),
		caFile:    strings.TrimPrefix(k.Clusters[0].Cluster["certificate-authority"], dir+"/"),
	}
	if !objectName.MatchString(a.Namespace) || !filepath.IsLocal(a.tokenFile) || !filepath.IsLocal(a.caFile) {
		return nil, unsupported
	}
	if a.address, err = ServerAddress(k.Clusters[0].Cluster["server"]); err != nil {
		return nil, err
	}
	if a.dir, err = os.OpenRoot(dir); err != nil {
		return nil, err
	}
	return a, nil
}
