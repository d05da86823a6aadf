package kube

import (
	"context"
	"encoding/json"
	"maps"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// patcher is any typed client.
type patcher[T any] interface {
	Patch(ctx context.Context, name string, kind types.PatchType, data []byte, options metav1.PatchOptions, subresources ...string) (T, error)
}

// merge changes the given fields of an object.
func merge[T any](ctx context.Context, objects patcher[T], name string, fields map[string]any) (changed T, _ error) {
	data, err := json.Marshal(fields)
	if err != nil {
		return changed, err
	}
	return objects.Patch(ctx, name, types.MergePatchType, data, metav1.PatchOptions{})
}

// NodeLabels returns the labels of a Node.
func (c *Client) NodeLabels(ctx context.Context, name string) (map[string]string, error) {
	node, err := c.Core.Nodes().Get(ctx, name, metav1.GetOptions{})
	return node.Labels, err
}

// ReadSecret returns the data of a Secret in Tarn's namespace.
func (c *Client) ReadSecret(ctx context.Context, name string) (map[string][]byte, error) {
	data, _, err := c.ReadSecretVersion(ctx, name)
	return data, err
}

// ReadSecretVersion is like ReadSecret, and also returns the version for UpdateSecret.
func (c *Client) ReadSecretVersion(ctx context.Context, name string) (data map[string][]byte, version string, err error) {
	secret, err := c.Core.Secrets(c.Namespace).Get(ctx, name, metav1.GetOptions{})
	return secret.Data, secret.ResourceVersion, err
}

// UpdateSecret sets entries of a Secret. It fails with the status 409 if the Secret has another version.
func (c *Client) UpdateSecret(ctx context.Context, name, version string, data map[string][]byte) error {
	_, err := merge(ctx, c.Core.Secrets(c.Namespace), name, map[string]any{"metadata": metav1.ObjectMeta{ResourceVersion: version}, "data": data})
	return err
}

// CreateSecret creates a Secret in Tarn's namespace. The Secret has no owner and no
// labels, so that no tool removes it together with Tarn's other objects.
func (c *Client) CreateSecret(ctx context.Context, name string, data map[string][]byte) error {
	_, err := c.Core.Secrets(c.Namespace).Create(ctx, &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}, metav1.CreateOptions{})
	return err
}

// FillConfigMap sets the data of an existing ConfigMap in Tarn's namespace.
func (c *Client) FillConfigMap(ctx context.Context, name string, data map[string]string) error {
	configMaps := c.Core.ConfigMaps(c.Namespace)
	have, err := configMaps.Get(ctx, name, metav1.GetOptions{})
	if err == nil && !maps.Equal(have.Data, data) {
		_, err = merge(ctx, configMaps, name, map[string]any{"data": data})
	}
	return err
}
