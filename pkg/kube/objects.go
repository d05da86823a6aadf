package kube

import (
	"context"
	"maps"
	"net/url"
)

func (c *Client) collection(resource string) string {
	return "/api/v1/namespaces/" + c.account.Namespace + "/" + resource
}

// NodeLabels returns the labels of a Node.
func (c *Client) NodeLabels(ctx context.Context, name string) (map[string]string, error) {
	var node struct {
		Metadata struct{ Labels map[string]string }
	}
	err := c.Get(ctx, "/api/v1/nodes/"+url.PathEscape(name), &node)
	return node.Metadata.Labels, err
}

// ReadSecret returns the data of a Secret in the account's namespace.
func (c *Client) ReadSecret(ctx context.Context, name string) (map[string][]byte, error) {
	data, _, err := c.ReadSecretVersion(ctx, name)
	return data, err
}

// ReadSecretVersion is like ReadSecret, and also returns the version for UpdateSecret.
func (c *Client) ReadSecretVersion(ctx context.Context, name string) (data map[string][]byte, version string, err error) {
	var secret struct {
		Metadata struct{ ResourceVersion string }
		Data     map[string][]byte
	}
	err = c.Get(ctx, c.collection("secrets")+"/"+name, &secret)
	return secret.Data, secret.Metadata.ResourceVersion, err
}

// UpdateSecret sets entries of a Secret. It fails with the status 409 if the Secret has another version.
func (c *Client) UpdateSecret(ctx context.Context, name, version string, data map[string][]byte) error {
	return c.Patch(ctx, c.collection("secrets")+"/"+name, map[string]any{"metadata": map[string]string{"resourceVersion": version}, "data": data}, nil)
}

// CreateSecret creates a Secret in the account's namespace. The Secret has no owner and no
// labels, so that no tool removes it together with Tarn's other objects.
func (c *Client) CreateSecret(ctx context.Context, name string, data map[string][]byte) error {
	return c.Create(ctx, c.collection("secrets"), map[string]any{"apiVersion": "v1", "kind": "Secret", "metadata": objectMeta{Name: name}, "data": data}, nil)
}

// FillConfigMap sets the data of an existing ConfigMap in the account's namespace.
func (c *Client) FillConfigMap(ctx context.Context, name string, data map[string]string) error {
	path := c.collection("configmaps") + "/" + name
	var have struct{ Data map[string]string }
	if err := c.Get(ctx, path, &have); err != nil || maps.Equal(have.Data, data) {
		return err
	}
	return c.Patch(ctx, path, map[string]any{"data": data}, nil)
}
