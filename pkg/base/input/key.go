package input

import "strings"

var separators = strings.NewReplacer("-", "", "_", "")

func fold(key string) string { return separators.Replace(Word(key)) }

// Key looks up the given key in a list of known keys and returns the known spelling. The
// comparison ignores case, '-' and '_'. If nothing matches, Key returns the given key
// unchanged.
func Key(given string, known []string) string {
	folded := fold(given)
	for _, key := range known {
		if fold(key) == folded {
			return key
		}
	}
	return given
}

// Nearest returns the known key that is most similar to a mistyped key, or "" if no key is
// similar. Use the result only as a suggestion in an error message.
func Nearest(given string, known []string) string {
	given = fold(given)
	best, limit := "", min(3, len(given)/3+1)
	for _, key := range known {
		if len(given) > len(key)+limit {
			continue
		}
		if d := distance(given, fold(key)); d < limit {
			best, limit = key, d
		}
	}
	return best
}

// distance returns the Levenshtein distance in bytes.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0]++
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
