package provider

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

// Union returns the text of a key file, followed by the keys that only the file more has.
func Union(text, more string) (string, error) {
	keys, err := parseKeys(text)
	others, otherErr := parseKeys(more)
	if err := cmp.Or(err, otherErr); err != nil {
		return "", err
	}
	for _, k := range others {
		if !slices.Contains(keys, k) {
			text, keys = strings.TrimSuffix(cmp.Or(text, header), "\n")+"\n"+k.line(), append(keys, k)
		}
	}
	return text, nil
}

// Merge is like Rotate, but adds the keys in the text more. It reports whether any were new.
func Merge(ctx context.Context, path, more string) (added bool, err error) {
	err = change(ctx, path, func(text string, _ []key) (string, error) {
		longer, err := Union(text, more)
		added = longer != text
		return longer, err
	})
	return added && err == nil, err
}

// KeyIDs returns the IDs of the keys in the text of a key file.
func KeyIDs(text string) (ids []string, _ error) {
	keys, err := parseKeys(text)
	for _, k := range keys {
		ids = append(ids, k.id())
	}
	return ids, err
}
