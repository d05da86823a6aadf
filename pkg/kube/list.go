package kube

import (
	"context"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/pager"
)

// ListAll reads all pages of a typed client's List. It also returns the version from which a watch continues.
func ListAll[Item, List runtime.Object](ctx context.Context, list func(context.Context, metav1.ListOptions) (List, error), options metav1.ListOptions) (all []Item, version string, _ error) {
	whole, _, err := pager.New(func(ctx context.Context, page metav1.ListOptions) (runtime.Object, error) { return list(ctx, page) }).List(ctx, options)
	if err != nil {
		return nil, "", err
	}
	if version, err = meta.NewAccessor().ResourceVersion(whole); err != nil {
		return nil, "", err
	}
	err = meta.EachListItem(whole, func(o runtime.Object) error {
		all = append(all, o.(Item))
		return nil
	})
	return all, version, err
}
