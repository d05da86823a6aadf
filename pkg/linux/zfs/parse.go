package zfs

import (
	"fmt"
	"strings"
)

// These are the column lists that Tarn requests from `zfs get -Hp`. The command does not
// escape property values, so a value with tabs and newlines can look like additional
// records. The other columns never contain tabs or newlines.
const (
	checkedColumns = "name,property,value,source,value"
	keyColumns     = "name,property"
	framedColumns  = "name,property,source,value"
)

// parseChecked parses `zfs get` output that has the columns in checkedColumns. It returns
// false if any value contains a tab or a newline.
//
// Each value is printed twice so that a multi-line value cannot pass for valid records. The
// last line of such a value appears in two output lines: once followed by two more columns,
// and once alone. These two output lines have different numbers of fields, so at least one
// fails the check for five fields.
func parseChecked(out string) ([]Dataset, bool) {
	b := builder{index: map[string]int{}}
	for line := range strings.Lines(out) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(f) != 5 || f[2] != f[4] || !b.add(f[0], f[1], Property{Value: f[2], Source: parseSource(f[3])}) {
			return nil, false
		}
	}
	return b.list, true
}

// key identifies one property of one dataset.
type key struct{ dataset, property string }

// parseKeys parses `zfs get` output in which each line has a dataset name and a property
// name.
func parseKeys(out string) (map[key]bool, error) {
	keys := map[key]bool{}
	for line := range strings.Lines(out) {
		f := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if len(f) != 2 {
			return nil, unexpectedOutput(line)
		}
		keys[key{f[0], f[1]}] = true
	}
	return keys, nil
}

// parseFramed parses `zfs get` output that has the columns in framedColumns, and adds the wanted
// properties to b. separator is the name of a dummy property that is never set. The output line
// of that property marks the start of each record.
func parseFramed(out, separator string, wanted map[key]bool, b *builder) error {
	mark := "\t" + separator + "\t-\t-\n"
	if strings.Count(out, separator) != strings.Count(out, mark) {
		return fmt.Errorf("zfs get: property %s must not be set", separator)
	}
	for out != "" {
		dataset, rest, _ := strings.Cut(out, mark)
		// The record ends where the next separator line begins. That line contains the next mark, so
		// cut at the last newline before the mark.
		upToNext, _, _ := strings.Cut(rest, mark)
		end := strings.LastIndexByte(upToNext, '\n')
		f := strings.SplitN(upToNext[:max(end, 0)], "\t", 4)
		if len(f) != 4 || f[0] != dataset {
			return unexpectedOutput(out)
		}
		if wanted[key{f[0], f[1]}] && !b.add(f[0], f[1], Property{Value: f[3], Source: parseSource(f[2])}) {
			return fmt.Errorf("zfs get: property %s of %s is listed twice", f[1], f[0])
		}
		out = rest[end+1:]
	}
	return nil
}

func unexpectedOutput(out string) error { return fmt.Errorf("zfs get: unexpected output %.100q", out) }

// builder groups properties by dataset. The datasets are listed in the order in which they
// first appear.
type builder struct {
	list  []Dataset
	index map[string]int
}

// add stores a property of a dataset. It returns false if that property was already stored.
func (b *builder) add(dataset, property string, p Property) bool {
	i, ok := b.index[dataset]
	if !ok {
		i = len(b.list)
		b.index[dataset] = i
		b.list = append(b.list, Dataset{Name: dataset, properties: map[string]Property{}})
	}
	if _, twice := b.list[i].properties[property]; twice {
		return false
	}
	b.list[i].properties[property] = p
	return true
}

const inheritedFrom = "inherited from "

func parseSource(s string) string {
	if strings.HasPrefix(s, inheritedFrom) {
		return "inherited"
	}
	return s
}
