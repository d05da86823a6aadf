package main

import (
	"fmt"
	"slices"
	"strings"
)

// recordsWith returns the records that have a result in the journal of objects/writer.yaml.
func recordsWith(result, journal string) []string {
	var records []string
	for line := range strings.Lines(journal) {
		if record, ok := strings.CutPrefix(line, result+" "); ok && strings.HasSuffix(record, "\n") {
			records = append(records, strings.TrimSuffix(record, "\n"))
		}
	}
	return records
}

// checkAcknowledged fails if the file lacks a record that a journal acknowledges.
func checkAcknowledged(file, journals string) error {
	lines := strings.Split(file, "\n")
	for _, record := range recordsWith("written", journals) {
		if !slices.Contains(lines, record) {
			return fmt.Errorf("the acknowledged record %q is lost", record)
		}
	}
	return nil
}

// checkRecords also fails if the dead node wrote after its successor.
func checkRecords(file, journals, dead, successor string) error {
	if err := checkAcknowledged(file, journals); err != nil {
		return err
	}
	_, later, found := strings.Cut(file, successor+" ")
	switch {
	case !found:
		return fmt.Errorf("the file has no record of %s", successor)
	case strings.Contains(later, dead+" "):
		return fmt.Errorf("%s wrote after %s had taken over:%s", dead, successor, tail(later))
	}
	return nil
}
