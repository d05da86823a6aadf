package zfs

import (
	"bufio"
	"context"
	"io"
	"maps"
	"regexp"
	"strconv"
	"strings"
)

// maxHistoryLine exceeds the longest line of a pool's history, which has the arguments of a channel program.
const maxHistoryLine = 16 << 20

// These match the records of dsl_dataset_clone_swap_sync_impl and dsl_dir_rename_sync.
var (
	receiveRecord = regexp.MustCompile(`^\S+ \[txg:(\d{1,18})\] clone swap (.+)/%recv \(\d+\) `)
	renameRecord  = regexp.MustCompile(`^\S+ \[txg:\d+\] rename ([^@(]+) \(\d+\) -> (.+?) *$`)
)

// LastReceives returns the transaction group in which `zfs receive` has last replaced the content of each dataset in
// a pool. It reads the pool's whole history, because no property shows that.
func (c *Client) LastReceives(ctx context.Context, dataset string) (groups map[string]int64, err error) {
	err = c.stream(ctx, "zpool", []string{"history", "-i", PoolOf(dataset)}, func(history io.Reader) (err error) {
		groups, err = parseReceives(history)
		return err
	})
	return groups, err
}

func parseReceives(history io.Reader) (map[string]int64, error) {
	groups, lines := map[string]int64{}, bufio.NewScanner(history)
	for lines.Buffer(nil, maxHistoryLine); lines.Scan(); {
		if match := receiveRecord.FindStringSubmatch(lines.Text()); match != nil {
			group, err := strconv.ParseInt(match[1], 10, 64)
			if err != nil {
				return nil, err
			}
			groups[match[2]] = max(groups[match[2]], group)
		} else if match := renameRecord.FindStringSubmatch(lines.Text()); match != nil {
			followRename(groups, match[1], match[2])
		}
	}
	return groups, lines.Err()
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
