package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// ErrTokenRefused means that a token does not identify a pod of the expected account.
var ErrTokenRefused = errors.New("the token is refused")

// NodeOfToken verifies a pod's service account token and returns the name of the pod's node.
// The token must be valid for the given audience. It must also belong to the given service
// account in the client's namespace.
func (c *Client) NodeOfToken(ctx context.Context, token, audience, account string) (string, error) {
	review, err := c.Authentication.TokenReviews().Create(ctx, &authenticationv1.TokenReview{
		Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{audience}},
	}, metav1.CreateOptions{})
	if err != nil {
		return "", fmt.Errorf("cannot review the token: %w", err)
	}
	status := review.Status
	extra := func(key string) string {
		return strings.Join(status.User.Extra["authentication.kubernetes.io/"+key], ",")
	}
	switch {
	case !status.Authenticated || !slices.Contains(status.Audiences, audience):
		return "", fmt.Errorf("%w: it is not valid for the audience %s", ErrTokenRefused, audience)
	case status.User.Username != "system:serviceaccount:"+c.Namespace+":"+account:
		return "", fmt.Errorf("%w: it does not belong to the service account %s", ErrTokenRefused, account)
	case extra("pod-name") == "":
		return "", fmt.Errorf("%w: it is not bound to a pod", ErrTokenRefused)
	case extra("node-name") != "":
		return extra("node-name"), nil
	}
	// Before Kubernetes 1.30, a token names only its pod.
	pod, err := c.Core.Pods(c.Namespace).Get(ctx, extra("pod-name"), metav1.GetOptions{})
	if err != nil {
		return "", fmt.Errorf("cannot read the token's pod: %w", err)
	}
	if string(pod.UID) != extra("pod-uid") || pod.Spec.NodeName == "" {
		return "", fmt.Errorf("%w: its pod runs on no node", ErrTokenRefused)
	}
	return pod.Spec.NodeName, nil
}
