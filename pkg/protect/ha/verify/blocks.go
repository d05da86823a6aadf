package verify

import "iter"

const (
	sectorBytes = 512
	// blockBytes is the unit of DRBD's bitmap, and the smallest allocation with ashift=12.
	blockBytes = 4096
)

// span is a range of blocks that excludes its end.
type span struct{ start, end int64 }

// blockSet has a bit for each block, in the order of DRBD's bitmap. It takes 32 MiB for each TiB.
type blockSet []byte

func newBlockSet(blocks int64) blockSet { return make(blockSet, (blocks+7)/8) }

func (b blockSet) size() int64 { return int64(len(b)) * 8 }

func (b blockSet) has(block int64) bool { return block < b.size() && b[block/8]&(1<<(block%8)) != 0 }

// set adds or removes blocks. It ignores blocks beyond the size of the set.
func (b blockSet) set(s span, present bool) {
	for block, end := s.start, min(s.end, b.size()); block < end; {
		count := min(8-block%8, end-block)
		mask := byte(0xff) >> (8 - count) << (block % 8)
		if b[block/8] &^= mask; present {
			b[block/8] |= mask
		}
		block += count
	}
}

// spans covers the set with spans of at most length blocks. A span can include blocks that are not in the set, but
// fewer than gap in a row. For example, with a gap of 3, the blocks 0, 2 and 6 give the spans 0-2 and 6.
func (b blockSet) spans(length, gap int64) iter.Seq[span] {
	return func(yield func(span) bool) {
		for block := int64(0); block < b.size(); block++ {
			if !b.has(block) {
				continue
			}
			s := span{block, block + 1}
			for next := s.end; next < min(s.start+length, s.end+gap); next++ {
				if b.has(next) {
					s.end = next + 1
				}
			}
			if block = s.end - 1; !yield(s) {
				return
			}
		}
	}
}
