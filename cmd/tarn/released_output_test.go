package main

import (
	"bytes"
	"fmt"
	"reflect"
	"regexp"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/cli/dispatch"
	"github.com/tarn-csi/tarn/pkg/cli/hastatus"
	"github.com/tarn-csi/tarn/pkg/cli/keyexport"
	"github.com/tarn-csi/tarn/pkg/diagnose/check"
	"github.com/tarn-csi/tarn/pkg/protect/browse"
	"github.com/tarn-csi/tarn/pkg/protect/ha/verify"
	"github.com/tarn-csi/tarn/test/released"
)

// sampleOutput is a value that a command prints, and its text if that may have a table.
type sampleOutput struct {
	value any
	text  string
}

// sampleOutputs passes a sample to the function that prints the result of each command.
func sampleOutputs(t *testing.T) map[string]sampleOutput {
	of := func(printer any, options ...any) sampleOutput {
		var text bytes.Buffer
		value := released.Sample(reflect.TypeOf(printer).In(1))
		args := []reflect.Value{reflect.ValueOf(&text), value}
		for _, o := range options {
			args = append(args, reflect.ValueOf(o))
		}
		if err := reflect.ValueOf(printer).Call(args)[0]; !err.IsNil() {
			t.Fatal(err)
		}
		return sampleOutput{value.Interface(), text.String()}
	}
	overview := released.Sample(reflect.TypeOf(printOverview).In(1)).Interface()
	now := time.Unix(2, 0)
	backups := sampleOutput{sampleResult(backupOutputOf), of(printBackups).text}
	description := of(printDescription, now)
	description.value.(dispatch.Description).Backups[0].Restored = nil // only a restore sets it
	return map[string]sampleOutput{
		"tarn backup discard":      {value: released.Sample(reflect.TypeFor[discardOutput]()).Interface()},
		"tarn backup forget":       backups,
		"tarn backup init":         {value: backupOutput{Backups: []backupRow{}, Warnings: []string{"*"}}},
		"tarn backup list":         backups,
		"tarn backup list -o wide": of(printBackupTable, true),
		"tarn backup run -o wide":  of(printBackupTable, true),
		"tarn backup restore":      backups,
		"tarn backup run":          backups,
		"tarn backup verify":       backups,
		"tarn check":               of(check.Print),
		"tarn describe":            description,
		"tarn directory":           {overview, fmt.Sprint(overview)},
		"tarn files list":          {released.Sample(reflect.TypeFor[[]browse.Entry]()).Interface(), fileHeading},
		"tarn ha status":           of(hastatus.Print),
		"tarn ha verify":           of(verify.Verifier{}.Print),
		"tarn keys export":         {value: sampleResult(keyexport.Read)},
		"tarn keys import":         of(printOutcomeTable),
		"tarn keys rekey":          of(printOutcomeTable),
		"tarn keys rewrap":         of(printOutcomeTable),
		"tarn keys status":         of(printKeyStatus),
		"tarn keys verify":         of(printOutcomeTable),
		"tarn orphans":             of(printOrphans),
		"tarn pool status":         of(printCopies),
		"tarn protect":             of(printProtections),
		"tarn machines list":       of(printMachines),
		"tarn recover":             of(printRecovery),
		"tarn report":              of(printReportSummary),
		"tarn rollback":            {value: sampleResult(rollbackDialog.decide)},
		"tarn snapshots":           of(printSnapshots, now, false),
		"tarn snapshots -o wide":   of(printSnapshots, now, true),
		"tarn snapshots create":    of(printTaken),
		"tarn status":              of(statusScreen{}.print),
		"tarn top":                 of(printTop, pageColumns, 1),
		"tarn trash list":          of(printTrash),
		"tarn volumes":             of(printVolumes),
		"tarn volumes -o wide":     of(printWideVolumes),
	}
}

func TestReleasedJSONFields(t *testing.T) {
	types := map[reflect.Kind]string{
		reflect.Invalid: "null", reflect.Bool: "boolean", reflect.Int: "number", reflect.Float64: "number",
		reflect.String: "string", reflect.Slice: "array", reflect.Map: "object",
	}
	outputs := sampleOutputs(t)
	var fields []string
	for _, c := range leaves(rootCommand()) {
		if c.Flags().Lookup("json") == nil {
			continue
		}
		out, known := outputs[c.CommandPath()]
		if !known {
			t.Errorf("%s prints JSON: add it to sampleOutputs", c.CommandPath())
		}
		var text bytes.Buffer
		if err := printJSON(&text, out.value); err != nil {
			t.Fatal(err)
		}
		for path, value := range pathsOfYAML(t, text.Bytes()) {
			fields = append(fields, fmt.Sprintf("%s: %s %s", c.CommandPath(), path, types[reflect.ValueOf(value).Kind()]))
		}
	}
	released.Check(t, "json", fields)
}

// An entry has the numbers of its table and its column, because scripts select columns by position.
func TestReleasedColumns(t *testing.T) {
	header, gap := regexp.MustCompile(`(?m)^[A-Z][A-Z/ ]+$`), regexp.MustCompile(`  +`)
	var columns []string
	for command, out := range sampleOutputs(t) {
		for table, line := range header.FindAllString(out.text, -1) {
			for i, name := range gap.Split(line, -1) {
				columns = append(columns, fmt.Sprintf("%s: %d.%02d %s", command, table+1, i+1, name))
			}
		}
	}
	released.Check(t, "column", columns)
}
