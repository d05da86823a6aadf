package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// allSamples are the source of tarn.yaml(5). A test in pkg/config ensures that they explain every key.
const allSamples = "deploy/samples/*.yaml"

// firstSamples are read before the others, because the first comment of a key wins. The first file has the defaults.
var firstSamples = []string{
	"deploy/samples/single.yaml", "deploy/samples/two-pools.yaml", "deploy/samples/node.yaml", "deploy/samples/appliance.yaml",
}

const configPageHead = `.TH TARN.YAML 5 "%s" "Tarn %s" "File Formats"
.nh
.ad l
.SH NAME
tarn.yaml \- configuration of the Tarn CSI driver
.SH SYNOPSIS
.I /etc/tarn/tarn.yaml
.SH DESCRIPTION
The daemon and the other commands read this YAML file, unless \fB\-\-config\fR names another.
A flag or its environment variable overrides the file.
After a change, run \fBtarn check\fR and restart the daemon.
.PP
A storage host needs only \fBpools\fR.
A key such as \fBephemeral.pool\fR is written as \fBpool\fR below \fBephemeral\fR.
The key \fBpools[].name\fR belongs to each item of the list \fBpools\fR.
.SH SETTINGS
`

const configPageFoot = `.SH EXAMPLE
.EX
pools:
  \- name: tank
    parent: tank/csi
    addresses: [192.0.2.10]
.EE
.SH FILES
.TP
.I ` + docDir + `/examples
Complete sample configurations.
.SH SEE ALSO
.BR tarn (8),
.BR tarn\-serve (8),
.BR tarn\-check (8),
.BR tarn\-init (8)
`

// setting is one key of the configuration file.
type setting struct {
	key, comment string
	// value is in YAML's flow style. It is empty for a key that only holds other keys.
	value     string
	isDefault bool
}

// configPage returns tarn.yaml(5), which it builds from the comments of sample files.
func configPage(version string, date time.Time) ([]byte, error) {
	files, err := filepath.Glob(allSamples)
	if err != nil {
		return nil, err
	}
	var settings []setting
	for i, file := range slices.Concat(firstSamples, files) {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		var doc yaml.Node
		if err := yaml.Unmarshal(text, &doc); err != nil || len(doc.Content) == 0 {
			return nil, fmt.Errorf("%s is not a sample configuration: %w", file, cmp.Or(err, io.EOF))
		}
		for _, s := range explained(doc.Content[0], "") {
			// The pool in the first sample is an example.
			s.isDefault = i == 0 && !slices.Contains([]string{"pools[].name", "pools[].parent", "pools[].addresses"}, s.key)
			if !slices.ContainsFunc(settings, func(o setting) bool { return o.key == s.key }) {
				settings = append(settings, s)
			}
		}
	}
	page := fmt.Appendf(nil, configPageHead, date.UTC().Format("Jan 2006"), version)
	for _, s := range settings {
		page = fmt.Appendf(page, ".TP\n.B %s\n%s\n", s.key, roff(s.comment))
		switch {
		case s.value == "":
		case s.isDefault:
			page = fmt.Appendf(page, ".br\nDefault: %s\n", roff(s.value))
		default:
			page = fmt.Appendf(page, ".br\nExample: %s\n", roff(s.value))
		}
	}
	return append(page, configPageFoot...), nil
}

// explained returns the keys of a mapping that have a comment, including nested keys.
func explained(mapping *yaml.Node, prefix string) []setting {
	var list []setting
	for i := 0; mapping.Kind == yaml.MappingNode && i < len(mapping.Content); i += 2 {
		name, value := mapping.Content[i], mapping.Content[i+1]
		s := setting{key: prefix + name.Value, comment: name.HeadComment}
		if i == 0 {
			s.comment += mapping.HeadComment // the comment of a list item applies to its first key
		}
		s.comment = strings.Join(strings.Fields(commentSign.ReplaceAllString(s.comment, "")), " ")
		nested := explained(value, s.key+".")
		if value.Kind == yaml.SequenceNode {
			for _, item := range value.Content {
				nested = append(nested, explained(item, s.key+"[].")...)
			}
		}
		if len(nested) == 0 {
			s.value = flow(value)
		}
		if s.comment != "" {
			list = append(list, s)
		}
		list = append(list, nested...)
	}
	return list
}

// flow returns a value on one line.
func flow(n *yaml.Node) string {
	var parts []string
	for _, child := range n.Content {
		parts = append(parts, flow(child))
	}
	switch {
	case n.Kind == yaml.SequenceNode:
		return "[" + strings.Join(parts, ", ") + "]"
	case n.Kind == yaml.MappingNode:
		var pairs []string
		for pair := range slices.Chunk(parts, 2) {
			pairs = append(pairs, strings.Join(pair, ": "))
		}
		return "{" + strings.Join(pairs, ", ") + "}"
	case n.Style == yaml.DoubleQuotedStyle:
		return strconv.Quote(n.Value)
	}
	return n.Value
}

var (
	commentSign = regexp.MustCompile(`(?m)^\s*#`)
	codeSpan    = regexp.MustCompile("`([^`]*)`")
)

// roff escapes one line of text, and sets its code spans in bold.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	return `\&` + codeSpan.ReplaceAllString(text, `\fB$1\fR`)
}
