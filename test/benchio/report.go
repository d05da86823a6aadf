package main

import (
	"fmt"
	"math"
	"strings"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// format returns the tables as Markdown.
func (r results) format() string {
	return strings.Join([]string{
		r.formatInstructions(), r.formatTraffic(), r.formatStaging("NVMe, relative to iSCSI", volume.NVMe, volume.ISCSI), r.formatMemory(),
		r.formatLocalWorkloads(),
		r.formatStaging("Local dataset, relative to NFS", dataset, volume.NFS),
		r.formatStaging("Local disk, relative to iSCSI", zvol, volume.ISCSI),
	}, "\n")
}

func line(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

func header(cells ...string) string {
	return line(cells...) + strings.Repeat("|---", len(cells)) + "|\n"
}

func ratio(a, b float64) string {
	if math.IsNaN(a / b) {
		return "-"
	}
	return fmt.Sprintf("%.2f", a/b)
}

func (r results) formatInstructions() string {
	text := header("Instructions", "Tarn, relative to iSCSI", "Control", "Default", "Small", "Large")
	for _, protocol := range volume.Protocols() {
		for _, w := range workloads {
			own := r.instructions(protocol, tarn, w.name)
			cells := []string{protocol + " " + w.name, ratio(own, r.instructions(volume.ISCSI, tarn, w.name))}
			for _, column := range []string{control, byDefault, small, large} {
				cells = append(cells, ratio(r.instructions(protocol, column, w.name), own))
			}
			text += line(cells...)
		}
	}
	return text
}

func (r results) formatTraffic() string {
	text := header("Commands, round trips, MiB", "Tarn", "Default", "Small", "Large")
	for _, protocol := range volume.Protocols() {
		for _, w := range workloads {
			cells := []string{protocol + " " + w.name}
			for _, column := range []string{tarn, byDefault, small, large} {
				cell := "-"
				if f, ok := r[figureName(protocol, column, w.name)]; ok {
					cell = fmt.Sprintf("%d, %d, %.1f", f.Commands, f.RoundTrips, float64(f.Bytes)/(1<<20))
				}
				cells = append(cells, cell)
			}
			text += line(cells...)
		}
	}
	return text
}

func (r results) formatStaging(title, protocol, baseline string) string {
	text := header(title, "Instructions", "Time")
	for _, row := range stagingRows {
		own, base := r[figureName(protocol, staging, row)], r[figureName(baseline, staging, row)]
		text += line(row, ratio(fewest(own.Instructions), fewest(base.Instructions)), ratio(median(own.Milliseconds), median(base.Milliseconds)))
	}
	return text
}

func (r results) formatMemory() string {
	text := header("100 volumes", "Memory (MiB)")
	for _, protocol := range volume.Disk.Protocols() {
		for _, row := range memoryRows {
			if f, ok := r[figureName(protocol, memory, row)]; ok {
				text += line(protocol+" "+row, fmt.Sprint(100*f.Bytes>>20))
			}
		}
	}
	return text
}
