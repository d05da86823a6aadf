package kube

import (
	"context"
	"errors"
	"net/url"
	"strconv"
)

// pageItems is the size of a page, unless its objects exceed maxResponseBytes.
const pageItems = 200

// listAll returns the objects of a collection, and the version from which a watch continues. The label selector
// can be empty.
func listAll[T any](ctx context.Context, api Getter, path, selector string) (all []T, version string, _ error) {
	query := url.Values{}
	if selector != "" {
		query.Set("labelSelector", selector)
	}
	for limit := pageItems; ; {
		var page struct {
			Metadata struct{ Continue, ResourceVersion string }
			Items    []T
		}
		query.Set("limit", strconv.Itoa(limit))
		err := api.Get(ctx, path+"?"+query.Encode(), &page)
		if errors.Is(err, errTooLarge) && limit > 1 {
			limit /= 2 // a continue token is valid with any limit
			continue
		}
		if err != nil {
			return nil, "", err
		}
		if all = append(all, page.Items...); page.Metadata.Continue == "" {
			return all, page.Metadata.ResourceVersion, nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
}
