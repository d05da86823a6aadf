package help

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tarn-csi/tarn/pkg/base/input"
)

// meantCommands returns the commands below parent that an unknown word can stand for. The word can be
// a typo, the name of a nested command, or a synonym from SuggestFor.
func meantCommands(parent *cobra.Command, typed string) []*cobra.Command {
	var words []string
	byWord := map[string][]*cobra.Command{}
	for queue := slices.Clone(parent.Commands()); len(queue) > 0; queue = queue[1:] {
		if c := queue[0]; !c.Hidden {
			for _, word := range append([]string{c.Name()}, c.SuggestFor...) {
				words, byWord[word] = append(words, word), append(byWord[word], c)
			}
			queue = append(queue, c.Commands()...)
		}
	}
	word := input.Nearest(typed, words)
	for _, c := range byWord[word] {
		if c.Parent() == parent && c.Name() == word {
			return []*cobra.Command{c}
		}
	}
	return byWord[word]
}

// describeCommands names one command, or lists several with their purposes.
func describeCommands(list []*cobra.Command) string {
	if len(list) == 1 {
		return "`" + list[0].CommandPath() + "`"
	}
	width := 0
	for _, c := range list {
		width = max(width, len(c.CommandPath()))
	}
	lines := []string{"one of these commands:"}
	for _, c := range list {
		lines = append(lines, fmt.Sprintf("  %-*s  %s", width, c.CommandPath(), c.Short))
	}
	return strings.Join(lines, "\n")
}

// listCommands names the visible commands directly below parent.
func listCommands(parent *cobra.Command) string {
	var names []string
	for _, c := range parent.Commands() {
		if c.IsAvailableCommand() {
			names = append(names, c.Name())
		}
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}
