package zfs

import (
	"bufio"
	"context"
	"io"
	"maps"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// maxHistoryLine exceeds the longest line of a pool's history, which has the arguments of a channel program.
const maxHistoryLine = 16 << 20

// These match records of module/zfs/dsl_dataset.c and dsl_dir.c. Their names begin after the pool's, which an import can change.
var (
	receiveRecord  = regexp.MustCompile(`^\S+ \[txg:(\d{1,18})\] clone swap [^/]+(/.+)/%recv \(\d+\) `)
	snapshotRecord = regexp.MustCompile(`^\S+ \[txg:(\d{1,18})\] snapshot [^$]+ \(\d+\)`)
	promoteRecord  = regexp.MustCompile(`^\S+ \[txg:\d+\] promote [^/]+(/[^(]+) \(\d+\)`)
	renameRecord   = regexp.MustCompile(`^\S+ \[txg:\d+\] rename [^/]+(/[^@(]+) \(\d+\) -> [^/]+(/.+?) *$`)
)

// Receives records when `zfs receive` has replaced the content of datasets. Its numbers are transaction groups.
type Receives struct {
	// Last has the last receive of each dataset, by its name without the pool, such as /csi/a.
	Last map[string]int64
	// Since is the oldest snapshot in the history. That is a ring buffer, so earlier receives may be missing.
	Since int64
	// Until is the newest snapshot in the history, or zero.
	Until int64
}

// LastOf returns the last receive of a dataset, or zero.
func (r Receives) LastOf(dataset string) int64 {
	return r.Last[strings.TrimPrefix(dataset, PoolOf(dataset))]
}

// Receives reads the whole history of a dataset's pool, because no property shows a receive.
func (c *Client) Receives(ctx context.Context, dataset string) (found Receives, err error) {
	err = c.stream(ctx, "zpool", []string{"history", "-i", PoolOf(dataset)}, func(history io.Reader) (err error) {
		found, err = parseReceives(history)
		return err
	})
	return found, err
}

func parseReceives(history io.Reader) (Receives, error) {
	found, lines := Receives{Last: map[string]int64{}, Since: math.MaxInt64}, bufio.NewScanner(history)
	groupOf := func(match []string) int64 {
		group, _ := strconv.ParseInt(match[1], 10, 64) // the patterns admit only numbers that fit
		return group
	}
	var latest int64
	for lines.Buffer(nil, maxHistoryLine); lines.Scan(); {
		line := lines.Text()
		if match := snapshotRecord.FindStringSubmatch(line); match != nil {
			found.Since, found.Until = min(found.Since, groupOf(match)), max(found.Until, groupOf(match))
		} else if match := receiveRecord.FindStringSubmatch(line); match != nil {
			latest = max(latest, groupOf(match))
			found.Last[match[2]] = latest
		} else if match := promoteRecord.FindStringSubmatch(line); match != nil {
			found.Last[match[1]] = latest // the clone gets the bookmarks of its origin, which the record does not name
		} else if match := renameRecord.FindStringSubmatch(line); match != nil {
			followRename(found.Last, match[1], match[2])
		}
	}
	return found, lines.Err()
}

// followRename also moves the children of the dataset.
func followRename(groups map[string]int64, from, to string) {
	moved := map[string]int64{}
	for name, group := range groups {
		if rest, ok := strings.CutPrefix(name, from); ok && (rest == "" || rest[0] == '/') {
			moved[to+rest] = group
			delete(groups, name)
		}
	}
	maps.Copy(groups, moved)
}
