package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/tarn-csi/tarn/pkg/base/terminal"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/volume"
)

const (
	// topRates formats the four columns of rates, which take topRatesWidth with their gaps.
	topRates      = "  %7s  %8s  %7s  %9s  "
	topRatesWidth = 41
	// topMinName is the width below which a name is not shortened.
	topMinName = 16
)

// printTop writes the first rows volumes and the total of all. It shortens the volume IDs and then the
// claims to fit width.
func printTop(w io.Writer, u report.Usage, width, rows int) error {
	if len(u.Volumes) == 0 && u.Err != nil {
		return nil //nolint:nilerr // the caller prints the error
	}
	if len(u.Volumes) == 0 {
		_, err := fmt.Fprintln(w, "No volumes found. Filesystems that are not mounted are not shown.")
		return err
	}
	var total report.Rates
	for _, v := range u.Volumes {
		total.Reads, total.Writes = total.Reads+v.Reads, total.Writes+v.Writes
		total.ReadBytes, total.WrittenBytes = total.ReadBytes+v.ReadBytes, total.WrittenBytes+v.WrittenBytes
	}
	shown := u.Volumes[:min(rows, len(u.Volumes))]
	claimWidth, idWidth := len("CLAIM"), len("VOLUME")
	for _, v := range shown {
		claimWidth, idWidth = max(claimWidth, utf8.RuneCountInString(topClaim(v))), max(idWidth, len(v.ID))
	}
	idWidth = min(idWidth, max(width-topRatesWidth-claimWidth, topMinName))
	claimWidth = min(claimWidth, max(width-topRatesWidth-idWidth, topMinName))

	var b strings.Builder
	fmt.Fprintf(&b, "%-*s"+topRates+"%s\n", claimWidth, "CLAIM", "READS/S", "WRITES/S", "READ/S", "WRITTEN/S", "VOLUME")
	row := func(claim string, r report.Rates, id string) {
		fmt.Fprintf(&b, "%-*s"+topRates+"%s\n", claimWidth, shortenCell(claim, claimWidth, true), formatOperations(r.Reads), formatOperations(r.Writes),
			volume.Size(r.ReadBytes).Rounded(), volume.Size(r.WrittenBytes).Rounded(), id)
	}
	for _, v := range shown {
		row(topClaim(v), v.Rates, shortenCell(v.ID, idWidth, false))
	}
	count := fmt.Sprint(len(u.Volumes), " volumes")
	if len(u.Volumes) == 1 {
		count = "1 volume"
	}
	row("TOTAL", total, count)
	_, err := io.WriteString(w, b.String())
	return err
}

func topClaim(v report.VolumeUsage) string { return cmp.Or(terminal.EscapeLine(v.Owner.String()), "-") }

// formatOperations keeps one decimal of a small rate, so that rare operations do not show as 0.
func formatOperations(rate float64) string {
	if rate > 0 && rate < 9.95 {
		return fmt.Sprintf("%.1f", max(rate, 0.1))
	}
	return fmt.Sprintf("%.0f", rate)
}

// topScreen draws each measurement over the previous one. It changes no mode of the terminal, so
// nothing needs to be restored.
type topScreen struct{ terminal *os.File }

// Control sequences of ECMA-48.
const (
	cursorHome  = "\x1b[H"
	eraseLine   = "\x1b[K"
	eraseScreen = "\x1b[J"
)

func (s topScreen) draw(u report.Usage) error {
	size := terminalOf(s.terminal)
	if size == nil {
		return errors.New("cannot read the size of the terminal")
	}
	// The last column and the last row stay empty, so that the terminal neither wraps nor scrolls.
	width, height := cmp.Or(size.Columns, 80)-1, cmp.Or(size.Rows, 24)-1
	var text strings.Builder
	fmt.Fprintf(&text, "%s, average of %.1f s. Press Ctrl-C to stop.\n", u.Time.Format(time.TimeOnly), u.Seconds)
	if u.Err != nil {
		fmt.Fprintln(&text, u.Err)
	}
	const headerAndTotal = 2
	if err := printTop(&text, u, width, max(height-strings.Count(text.String(), "\n")-headerAndTotal, 0)); err != nil {
		return err
	}
	frame := cursorHome
	for line := range strings.Lines(text.String()) {
		if height--; height >= 0 {
			frame += fmt.Sprintf("%.*s%s\n", width, terminal.EscapeLine(strings.TrimSuffix(line, "\n")), eraseLine)
		}
	}
	_, err := io.WriteString(s.terminal, frame+eraseScreen)
	return err
}
