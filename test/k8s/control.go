package main

import (
	"cmp"
	"context"
	"strings"
)

const etcdURL = "http://127.0.0.1:2379"

// startControlPlane starts a cluster without nodes.
func (c *cluster) startControlPlane(ctx context.Context) error {
	return c.acts(ctx,
		act{"tarn kms serve", c.startKMS},
		act{"etcd and kube-apiserver", c.startServer},
		act{"kube-controller-manager", c.startControllers},
		act{"definitions of snapshots", c.defineSnapshots},
	)
}

// startServer starts etcd and the API server.
func (c *cluster) startServer(ctx context.Context) (string, error) {
	if err := c.writeTokens(); err != nil {
		return "", err
	}
	if err := c.serveAPI("", etcdURL, "http://127.0.0.1:2380", "443"); err != nil {
		return "", err
	}
	err := until(ctx, func(ctx context.Context) error {
		if err := c.writeKubeconfig("admin", server, c.tokens["admin"]); err != nil {
			return err // the certificate is not there yet
		}
		_, err := c.kubectl(ctx, "get", "--raw", "/readyz")
		return err
	})
	if err != nil {
		return "", err
	}
	version, err := c.kubectl(ctx, "version")
	_, version, _ = strings.Cut(strings.TrimSpace(version), "Server Version: ")
	return version, err
}

// serveAPI starts the processes of etcd and the API server. Their names and etcd's directory begin with prefix.
func (c *cluster) serveAPI(prefix, etcd, peer, port string) error {
	if err := c.daemon(prefix+"etcd", c.program("etcd"), "--name=it", "--data-dir="+c.path(prefix+"etcd"), "--unsafe-no-fsync",
		"--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=it="+peer); err != nil {
		return err
	}
	return c.daemon(prefix+"apiserver", c.program("kube-apiserver"), "--etcd-servers="+etcd,
		"--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--secure-port="+port,
		"--cert-dir="+c.path("apiserver"), // self-signed; also valid for the Service address
		"--service-cluster-ip-range="+services, "--endpoint-reconciler-type=none",
		"--authorization-mode=Node,RBAC", "--token-auth-file="+c.path("tokens.csv"),
		"--service-account-issuer=https://kubernetes.default.svc",
		"--service-account-key-file="+c.path("accounts.key"), "--service-account-signing-key-file="+c.path("accounts.key"),
		"--encryption-provider-config="+c.path("encryption.yaml"),
		"--allow-privileged=true", "--profiling=false", "--kubelet-preferred-address-types=InternalIP", "--enable-admission-plugins=NodeRestriction")
}

// controllers lists the controller-manager loops that the test needs.
var controllers = []string{
	"serviceaccount-controller", "serviceaccount-token-controller", "root-ca-certificate-publisher-controller",
	"namespace-controller", "garbage-collector-controller", "pod-garbage-collector-controller",
	"node-lifecycle-controller", "taint-eviction-controller",
	"statefulset-controller", "daemonset-controller", "deployment-controller", "replicaset-controller", "disruption-controller",
	"persistentvolume-binder-controller", "persistentvolume-attach-detach-controller", "persistentvolume-expander-controller",
	"persistentvolumeclaim-protection-controller", "persistentvolume-protection-controller",
	"volumeattributesclass-protection-controller", "ephemeral-volume-controller", "job-controller",
}

// startControllers starts the controller-manager.
func (c *cluster) startControllers(ctx context.Context) (string, error) {
	if err := c.writeKubeconfig("controller-manager", server, c.tokens["controller-manager"]); err != nil {
		return "", err
	}
	if err := c.daemon("controller-manager", c.program("kube-controller-manager"), "--kubeconfig="+c.kubeconfig("controller-manager"),
		"--bind-address=127.0.0.1", "--cert-dir="+c.path("controller-manager"), "--leader-elect=false",
		"--service-account-private-key-file="+c.path("accounts.key"), "--root-ca-file="+c.path("apiserver/apiserver.crt"),
		"--node-monitor-grace-period="+cmp.Or(c.nodeGrace, "1h"), // an emulated node can miss its heartbeats
		"--use-service-account-credentials=true", "--controllers="+strings.Join(controllers, ",")); err != nil {
		return "", err
	}
	return "", until(ctx, func(ctx context.Context) error {
		_, err := c.kubectl(ctx, "get", "serviceaccount", "default")
		return err
	})
}

// startScheduler starts the scheduler.
func (c *cluster) startScheduler(ctx context.Context) (string, error) {
	if err := c.writeKubeconfig("scheduler", server, c.tokens["scheduler"]); err != nil {
		return "", err
	}
	return "", c.daemon("scheduler", c.program("kube-scheduler"), "--kubeconfig="+c.kubeconfig("scheduler"),
		"--bind-address=127.0.0.1", "--cert-dir="+c.path("scheduler"), "--leader-elect=false")
}

// startSnapshotController runs the snapshot-controller as a local process with its own
// service account.
func (c *cluster) startSnapshotController(ctx context.Context) (string, error) {
	token, err := c.kubectl(ctx, "create", "token", "-n", "kube-system", "snapshot-controller", "--duration="+c.limit.String())
	if err != nil {
		return "", err
	}
	if err := c.writeKubeconfig("snapshot-controller", server, strings.TrimSpace(token)); err != nil {
		return "", err
	}
	return "", c.daemon("snapshot-controller", c.program("snapshot-controller"), "--kubeconfig="+c.kubeconfig("snapshot-controller"), "--leader-election=false")
}

// defineSnapshots installs the snapshot resources that all drivers share.
func (c *cluster) defineSnapshots(ctx context.Context) (string, error) {
	if _, err := c.kubectl(ctx, "apply", "-f", c.program("crd")); err != nil {
		return "", err
	}
	return "", c.wait(ctx, "condition=Established", "crd", "--all")
}
