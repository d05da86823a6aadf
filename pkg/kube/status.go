package kube

import (
	"errors"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

// StatusCode returns the HTTP status of a response of the API server, and 0 for any other error.
func StatusCode(err error) int {
	if e, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return int(e.Status().Code)
	}
	return 0
}

// IgnoreStatus returns nil if err has one of the statuses.
func IgnoreStatus(err error, expected ...int) error {
	if slices.Contains(expected, StatusCode(err)) {
		return nil
	}
	return err
}
