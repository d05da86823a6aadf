package main

import (
	"fmt"
	"slices"
	"strings"
)

// results is the content of the output file.
type results struct {
	Counts []cost  `json:"counts"`
	Tables []table `json:"tables"`
}

// cost is the traffic for one MiB.
type cost struct {
	Protocol   string  `json:"protocol"`
	Workload   string  `json:"workload"`
	Column     string  `json:"column"`
	Commands   float64 `json:"commands"`
	RoundTrips float64 `json:"roundTrips"`
}

type table struct {
	Protocol string `json:"protocol"`
	Delay    string `json:"delay"`
	Rows     []row  `json:"rows"`
}

type row struct {
	Workload string `json:"workload"`
	// BytesPerSecond holds the result of each round, by column.
	BytesPerSecond map[string][]float64 `json:"bytesPerSecond"`
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// ratio returns a column's median throughput, relative to default settings.
func (r row) ratio(column string) float64 {
	return median(r.BytesPerSecond[column]) / median(r.BytesPerSecond[byDefault])
}

// spread returns the median factor by which the two identical columns differ within a round.
func (r row) spread() float64 {
	var factors []float64
	for round, a := range r.BytesPerSecond[byDefault] {
		b := r.BytesPerSecond[again][round]
		factors = append(factors, max(a/b, b/a))
	}
	return median(factors)
}

// format returns the table as Markdown.
func (t table) format() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| %s, delay %s | Default (KiB/s) | Default again | Tarn | By hand | Local | Spread |\n|---|---|---|---|---|---|---|\n", t.Protocol, t.Delay)
	for _, r := range t.Rows {
		fmt.Fprintf(&b, "| %s | %.0f |", r.Workload, median(r.BytesPerSecond[byDefault])/1024)
		for _, column := range columnNames[1:] {
			if len(r.BytesPerSecond[column]) == 0 {
				b.WriteString(" - |")
				continue
			}
			fmt.Fprintf(&b, " %.2f |", r.ratio(column))
		}
		fmt.Fprintf(&b, " %.2f |\n", r.spread())
	}
	return b.String()
}

func formatCounts(list []cost) string {
	var b strings.Builder
	b.WriteString("| Protocol | Workload | Column | Commands per MiB | Round trips per MiB |\n|---|---|---|---|---|\n")
	for _, c := range list {
		fmt.Fprintf(&b, "| %s | %s | %s | %.1f | %.1f |\n", c.Protocol, c.Workload, c.Column, c.Commands, c.RoundTrips)
	}
	return b.String()
}
