// Package help has the texts that `tarn` and `kubectl tarn` share, and explains mistakes on their command lines.
// It defines no command and no flag. A command that only `tarn` has keeps its text next to its code.
package help

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// Program is one of the two programs, by the name that the user types.
type Program string

// The programs.
const (
	Tarn   Program = "tarn"
	Plugin Program = "kubectl tarn"
)

// topic is the help of one command. In each text, {tarn} stands for the program, and {VOLUME} for its word for an
// argument that names a volume.
type topic struct {
	summary, about, examples string
	// warning names what the command can cost. No variant can replace it.
	warning string
	// synonyms are the words for which the command is suggested.
	synonyms     []string
	tarn, plugin variant
}

// variant is the text of only one program. Its summary replaces the shared summary, and the rest follows the shared text.
type variant struct{ summary, about, examples string }

// topics has the path of a command, without the program, as its key.
var topics = merge(inspectTopics, volumeTopics, backupTopics, machineTopics)

func merge(parts ...map[string]topic) map[string]topic {
	all := map[string]topic{}
	for _, part := range parts {
		maps.Copy(all, part)
	}
	return all
}

// Describe sets the help of c and of each command below it, if the program has a summary for that command.
func (p Program) Describe(c *cobra.Command) {
	for _, sub := range c.Commands() {
		p.Describe(sub)
	}
	t := topics[pathOf(c)]
	own, operand := t.tarn, "VOLUME"
	if p == Plugin {
		own, operand = t.plugin, "CLAIM"
	}
	summary := cmp.Or(own.summary, t.summary)
	if summary == "" {
		return
	}
	var warning, operandForms string
	if t.warning != "" {
		warning = "Warning: " + t.warning
	}
	if strings.Contains(c.Use, operand) {
		operandForms = p.operandForms(pathOf(c))
	}
	fill := strings.NewReplacer("{tarn}", string(p), "{VOLUME}", operand).Replace
	c.Short, c.SuggestFor = summary, t.synonyms
	c.Long = fill(join("\n\n", t.about, warning, own.about, operandForms))
	c.Example = fill("  " + strings.ReplaceAll(join("\n", t.examples, own.examples), "\n", "\n  "))
}

// operandForms lists the ways to name a volume.
func (p Program) operandForms(path string) string {
	const claims = "CLAIM is NAME, pvc/NAME or NAMESPACE/NAME."
	switch {
	case p == Tarn:
		return "VOLUME is an ID, a UUID, the name of a PersistentVolume, or NAMESPACE/CLAIM."
	case path == "import": // Tarn has no volume for the claim yet
		return claims
	}
	return claims + " A volume's ID, its UUID and pv/NAME work too."
}

// pathOf returns the words between the program and the arguments of a command.
func pathOf(c *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(c.CommandPath(), c.Root().CommandPath()))
}

// join omits the empty parts.
func join(separator string, parts ...string) string {
	return strings.Join(slices.DeleteFunc(parts, func(part string) bool { return part == "" }), separator)
}
