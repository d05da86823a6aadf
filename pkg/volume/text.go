package volume

import (
	"fmt"
	"strings"
)

// ShortList joins items with commas for use in a message. If there are more than five items,
// it shows the first five, followed by "and N more".
func ShortList(items []string) string {
	const limit = 5
	if len(items) <= limit {
		return strings.Join(items, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(items[:limit], ", "), len(items)-limit)
}
