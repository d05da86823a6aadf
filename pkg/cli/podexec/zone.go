package podexec

import (
	"encoding/binary"
	"slices"
	"time"
)

// EncodeZone returns the rules of now's time zone from the year 2000 until 20 years after now, for
// time.LoadLocationFromTZData. A name would not do, because Windows and a copied /etc/localtime have no IANA name.
// The format is version 2 of RFC 8536, without the parts that Go skips.
func EncodeZone(now time.Time) []byte {
	type rule struct {
		name   string
		offset int
	}
	var rules []rule
	var times, indexes, types, names []byte
	for t := time.Date(2000, 1, 1, 0, 0, 0, 0, now.Location()); t.Year() <= now.Year()+20; {
		var r rule
		if r.name, r.offset = t.Zone(); !slices.Contains(rules, r) {
			rules = append(rules, r)
			types = append(binary.BigEndian.AppendUint32(types, uint32(r.offset)), 0, byte(len(names)))
			names = append(names, r.name+"\x00"...)
		}
		times, indexes = binary.BigEndian.AppendUint64(times, uint64(t.Unix())), append(indexes, byte(slices.Index(rules, r)))
		_, end := t.ZoneBounds()
		if end.IsZero() {
			break
		}
		if !end.After(t) { // Go ends the last period of a leap year one day early
			end = t.Add(24 * time.Hour)
		}
		t = end
	}
	return slices.Concat(zoneHeader(0, 0, 0), zoneHeader(len(indexes), len(rules), len(names)), times, indexes, types, names)
}

func zoneHeader(transitions, types, nameBytes int) []byte {
	header := append([]byte("TZif2"), make([]byte, 15)...)
	for _, count := range []int{0, 0, 0, transitions, types, nameBytes} {
		header = binary.BigEndian.AppendUint32(header, uint32(count))
	}
	return header
}
