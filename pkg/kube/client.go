package kube

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/dynamic"
	authenticationv1 "k8s.io/client-go/kubernetes/typed/authentication/v1"
	authorizationv1 "k8s.io/client-go/kubernetes/typed/authorization/v1"
	coordinationv1 "k8s.io/client-go/kubernetes/typed/coordination/v1"
	corev1 "k8s.io/client-go/kubernetes/typed/core/v1"
	storagev1 "k8s.io/client-go/kubernetes/typed/storage/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/tarn-csi/tarn/pkg/base/version"
)

const (
	// accountDir is where a kubelet mounts a pod's service account.
	accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	// requestTimeout limits each request except a watch.
	requestTimeout = 10 * time.Second
)

// Groups has a client for each API group that Tarn uses. A whole clientset would link those of all others too.
type Groups struct {
	Core           corev1.CoreV1Interface
	Storage        storagev1.StorageV1Interface
	Coordination   coordinationv1.CoordinationV1Interface
	Authentication authenticationv1.AuthenticationV1Interface
	Authorization  authorizationv1.AuthorizationV1Interface
	Custom         dynamic.Interface
}

// Client connects to the API server on first use. It is safe for concurrent use.
type Client struct {
	Groups
	// Watches has no timeout.
	Watches Groups
	// Namespace is that of Tarn's pods.
	Namespace string

	config    *rest.Config
	transport http.RoundTripper
	// account is the directory of a pod's service account, or nil.
	account *os.File
}

// Open returns the client of a kubeconfig. If the path is empty, it uses the pod's service account, and returns
// nil outside a pod. Call it before hostroot.Enter.
func Open(kubeconfig string) (*Client, error) {
	if kubeconfig == "" {
		return OpenAccount(accountDir, os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"))
	}
	file := clientcmd.NewNonInteractiveDeferredLoadingClientConfig(&clientcmd.ClientConfigLoadingRules{ExplicitPath: kubeconfig}, nil)
	config, err := file.ClientConfig()
	namespace, _, namespaceErr := file.Namespace()
	switch err := cmp.Or(err, namespaceErr); {
	case clientcmd.IsEmptyConfig(err):
		return nil, fmt.Errorf("kubeconfig %s names no server: set current-context", kubeconfig)
	case err != nil:
		return nil, fmt.Errorf("cannot read the kubeconfig: %w", err)
	case !strings.HasPrefix(config.Host, "https://"):
		return nil, fmt.Errorf("the server in kubeconfig %s is %q; it must be https://HOST:PORT, as `kubectl cluster-info` shows", kubeconfig, config.Host)
	}
	return New(config, namespace)
}

// OpenAccount returns the client of the service account whose files are in dir. The result is nil if dir does not
// exist, or if the API server's host or port is empty.
func OpenAccount(dir, host, port string) (*Client, error) {
	if host == "" || port == "" {
		return nil, nil
	}
	account, err := os.Open(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot open the service account: %w", err)
	}
	// client-go rereads the token and the CA by their paths. After a chroot, only the descriptor leads to the pod's files.
	dir = fmt.Sprint("/proc/self/fd/", account.Fd())
	config := &rest.Config{Host: "https://" + net.JoinHostPort(host, port), BearerTokenFile: dir + "/token"}
	config.CAFile = dir + "/ca.crt"
	namespace, err := os.ReadFile(dir + "/namespace")
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot read the service account: %w", err), account.Close())
	}
	c, err := New(config, strings.TrimSpace(string(namespace)))
	if err != nil {
		return nil, errors.Join(err, account.Close())
	}
	c.account = account
	return c, nil
}

// New returns a client, and takes ownership of config.
func New(config *rest.Config, namespace string) (c *Client, err error) {
	config.UserAgent, config.QPS = "tarn/"+version.Version, -1 // the API server shares its capacity by itself
	config.ContentType, config.AcceptContentTypes = runtime.ContentTypeJSON, runtime.ContentTypeProtobuf+", "+runtime.ContentTypeJSON
	config.WarningHandler = rest.NoWarnings{}
	if config.Proxy == nil { // users set HTTPS_PROXY for restic, and that proxy may not reach the API server
		config.Proxy = http.ProxyURL(nil)
	}
	c = &Client{Namespace: namespace, config: config}
	if c.transport, err = rest.TransportFor(config); err != nil {
		return nil, fmt.Errorf("cannot use the credentials for the API server: %w", err)
	}
	return c, errors.Join(c.Groups.connect(config, c.transport, requestTimeout), c.Watches.connect(config, c.transport, 0))
}

func (g *Groups) connect(config *rest.Config, transport http.RoundTripper, timeout time.Duration) error {
	// The transport would send the token to the target of a redirect.
	over := &http.Client{Transport: transport, Timeout: timeout, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	var errs [6]error
	g.Core, errs[0] = corev1.NewForConfigAndClient(config, over)
	g.Storage, errs[1] = storagev1.NewForConfigAndClient(config, over)
	g.Coordination, errs[2] = coordinationv1.NewForConfigAndClient(config, over)
	g.Authentication, errs[3] = authenticationv1.NewForConfigAndClient(config, over)
	g.Authorization, errs[4] = authorizationv1.NewForConfigAndClient(config, over)
	g.Custom, errs[5] = dynamic.NewForConfigAndClient(config, over)
	return errors.Join(errs[:]...)
}

// Close closes the idle connections and the service account.
func (c *Client) Close() error {
	utilnet.CloseIdleConnectionsFor(c.transport)
	if c.account == nil {
		return nil
	}
	return c.account.Close()
}
