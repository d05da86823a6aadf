package plugin

import (
	"context"
	"io"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

// completionTimeout keeps an unreachable cluster from blocking the shell.
const completionTimeout = 5 * time.Second

func registerCompletions(root *cobra.Command) {
	for flag, query := range map[string]string{
		"namespace": "get namespaces", "tarn-namespace": "get namespaces", "context": "config get-contexts", "controller": "get nodes", "driver": "get csidrivers",
	} {
		cobra.CheckErr(root.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
			return completeNames(cmd, "", typed, strings.Fields(query)...), cobra.ShellCompDirectiveNoFileComp
		}))
	}
}

func (c command) completeOperand(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	if strings.Contains(c.operands, "FILE") {
		return nil, cobra.ShellCompDirectiveDefault
	}
	if !c.isVolume(len(args)) {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	query := append([]string{"get", "persistentvolumeclaims"}, formatFlags(cmd.Flags(), "namespace")...)
	prefix, _ := path.Split(typed)
	switch prefix {
	case "", "pvc/":
	case "pv/":
		query = []string{"get", "persistentvolumes"}
	default:
		query = append(query, "--namespace="+strings.TrimSuffix(prefix, "/"))
	}
	return completeNames(cmd, prefix, typed, query...), cobra.ShellCompDirectiveNoFileComp
}

func completeNames(cmd *cobra.Command, prefix, typed string, query ...string) (names []string) {
	ctx, cancel := context.WithTimeout(cmd.Root().Context(), completionTimeout)
	defer cancel()
	kube := newCall(command{}, cmd, nil, nil).kube
	kube.Terminal, kube.Messages = nil, io.Discard
	out, err := kube.Output(ctx, nil, append(query, "--output=name")...)
	if err != nil {
		cobra.CompDebugln(err.Error(), false)
	}
	for name := range strings.FieldsSeq(string(out)) {
		if query[0] == "get" {
			name = prefix + path.Base(name)
		}
		if strings.HasPrefix(name, typed) {
			names = append(names, name)
		}
	}
	return names
}
