package verify

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"regexp"
	"sort"
	"strconv"
	"strings"
)

// metaslab is a part of a vdev. Its space map lacks the transactions from unflushedTXG on.
type metaslab struct{ startBytes, unflushedTXG int64 }

// spaceMaps replays the space maps that zdb prints (dump_metaslabs and dump_log_spacemaps in zdb.c).
type spaceMaps struct {
	wanted    int64
	allocated blockSet
	metaslabs []metaslab
	vdev      int64
	// logTXG is the transaction of the current log space map, or zero before the first.
	logTXG int64
	// missingBytes is the stated sum of all maps, less their entries. It reveals entries in an unknown format.
	missingBytes int64
	entries      int
	err          error
}

var intentLogLine = regexp.MustCompile(`^\tBlock seqno .* DVA\[0\]=<(\d{1,9}):([0-9a-f]{1,15}):([0-9a-f]{1,7})>`)

// parseUsage returns the usage of a device in one of a pool's vdevs, from the output of `zdb -mmmm -iiiii`.
func parseUsage(r io.Reader, vdev, vdevs, blocks int64) (usage, error) {
	m := spaceMaps{wanted: vdev, allocated: newBlockSet(blocks)}
	lines, complete := bufio.NewScanner(r), false
	for m.err == nil && !complete && lines.Scan() {
		m.read(strings.TrimSpace(lines.Text()))
		complete = strings.HasPrefix(lines.Text(), "Dataset mos ")
	}
	switch err := cmp.Or(m.err, lines.Err()); {
	case err != nil:
		return usage{}, fmt.Errorf("cannot parse the output of zdb: %w", err)
	case !complete || m.entries == 0 || m.missingBytes != 0:
		return usage{}, errors.New("the space maps from zdb are incomplete")
	case m.vdev != vdevs-1:
		return usage{}, fmt.Errorf("the pool has %d vdevs instead of %d", m.vdev+1, vdevs)
	}
	u := usage{m.allocated, newBlockSet(blocks), true}
	last := max(blocks/labelBlocks-1, 1)
	for _, label := range []int64{0, 1, last - 1, last} {
		u.allocated.set(span{label*labelBlocks + paddingBlocks, (label + 1) * labelBlocks}, true)
	}
	for lines.Scan() {
		if f := intentLogLine.FindStringSubmatch(lines.Text()); f != nil && m.number(f[1], 10) == vdev {
			u.intentLog.set(dataSpan(m.number(f[2], 16), m.number(f[3], 16)), true)
		}
	}
	return u, lines.Err()
}

func dataSpan(startBytes, sizeBytes int64) span {
	return span{firstDataBlock + startBytes/blockBytes, firstDataBlock + (startBytes+sizeBytes)/blockBytes}
}

func (m *spaceMaps) number(text string, base int) int64 {
	n, err := strconv.ParseUint(text, base, 62)
	m.err = cmp.Or(m.err, err)
	return int64(n)
}

func (m *spaceMaps) read(line string) {
	if strings.HasPrefix(line, "[") {
		_, line, _ = strings.Cut(line, "]")
	}
	var f [7]string
	copy(f[:], strings.Fields(line))
	switch {
	case f[1] == "range:":
		start, _, _ := strings.Cut(f[2], "-")
		vdev := m.vdev
		if m.logTXG > 0 {
			vdev = m.number(f[6], 10)
		}
		m.apply(vdev, m.number(start, 16), m.number(f[4], 16), f[0] == "A")
	case f[0] == "smp_alloc":
		sum, err := strconv.ParseUint(f[2], 0, 64) // a negative sum is printed as unsigned
		m.missingBytes, m.err = m.missingBytes+int64(sum), err
	case f[0] == "vdev":
		m.vdev = m.number(f[1], 10)
	case f[0] == "metaslab" && m.vdev == m.wanted:
		m.metaslabs = append(m.metaslabs, metaslab{startBytes: m.number(f[3], 16)})
	case f[0] == "unflushed" && m.vdev == m.wanted && len(m.metaslabs) > 0:
		m.metaslabs[len(m.metaslabs)-1].unflushedTXG = m.number(strings.TrimPrefix(f[1], "txg="), 10)
	case f[0] == "Log" && f[1] == "Spacemap":
		m.logTXG = m.number(f[5], 10)
	}
}

func (m *spaceMaps) apply(vdev, startBytes, sizeBytes int64, allocate bool) {
	if m.entries++; allocate {
		m.missingBytes -= sizeBytes
	} else {
		m.missingBytes += sizeBytes
	}
	if vdev != m.wanted {
		return
	}
	s := dataSpan(startBytes, sizeBytes)
	i := sort.Search(len(m.metaslabs), func(i int) bool { return m.metaslabs[i].startBytes > startBytes }) - 1
	switch {
	case i < 0 || s.end > m.allocated.size() || (startBytes|sizeBytes)%blockBytes != 0:
		m.err = fmt.Errorf("the range at %#x does not fit the blocks of the device", startBytes)
	case m.logTXG == 0 || m.logTXG >= m.metaslabs[i].unflushedTXG: // as in spa_ld_log_sm_cb
		m.allocated.set(s, allocate)
	}
}
