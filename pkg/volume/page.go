package volume

import (
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// CheckPage validates the limit and the starting token of a listing. A token is
// the ID of an entry, so parseID must accept it.
func CheckPage[ID any](limit int, token string, parseID func(string) (ID, error)) error {
	if limit < 0 {
		return fault.New(fault.Invalid, "max_entries must not be negative: %d", limit)
	}
	if token != "" {
		if _, err := parseID(token); err != nil {
			return fault.New(fault.Aborted, "starting_token %q was not issued by this driver: list again from the start", Printable(token))
		}
	}
	return nil
}

// Page sorts the entries by ID and returns the entries whose ID is greater than token. It
// returns at most limit entries, unless limit is zero. The second result is the token for
// the next page.
func Page[T any](all []T, id func(T) string, limit int, token string) ([]T, string) {
	slices.SortFunc(all, func(a, b T) int { return strings.Compare(id(a), id(b)) })
	from, found := slices.BinarySearchFunc(all, token, func(t T, token string) int { return strings.Compare(id(t), token) })
	if found {
		from++
	}
	all = all[from:]
	if limit == 0 || len(all) <= limit {
		return all, ""
	}
	return all[:limit], id(all[limit-1])
}
