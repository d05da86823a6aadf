package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestEveryCommandHasValidExamples(t *testing.T) {
	root := rootCommand()
	all := slices.Clone(root.Commands())
	for _, c := range root.Commands() {
		all = append(all, c.Commands()...)
	}
	for _, c := range append(all, root) {
		if !c.Hidden && !strings.Contains(c.Example, c.CommandPath()) {
			t.Errorf("%s has no example", c.CommandPath())
		}
		for line := range strings.Lines(c.Example) {
			line, _, _ = strings.Cut(line, " < ") // the shell handles the redirection
			if args := strings.Fields(line); len(args) > 0 && args[0] != "#" {
				if err := validateCommandLine(args[1:], true); err != nil {
					t.Errorf("%q: %v", line, err)
				}
			}
		}
	}
}

func TestOnlyServeListsTheConfigurationFlags(t *testing.T) {
	pages := t.TempDir()
	if out, err := command(t, "man", pages).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	const setting = "reconcile-interval"
	for _, c := range leaves(rootCommand()) {
		if c.Hidden {
			continue
		}
		page, err := os.ReadFile(filepath.Join(pages, strings.ReplaceAll(c.CommandPath(), " ", "-")+".8"))
		if err != nil {
			t.Fatal(err)
		}
		isServe, accepts := c.CommandPath() == "tarn serve", c.Flags().Lookup(setting) != nil
		for hint, text := range map[string]string{settingsHint: c.UsageString(), "tarn-serve(8) also": string(page)} {
			if strings.Contains(text, setting) != isServe || strings.Contains(text, hint) != (accepts && !isServe) || accepts && !strings.Contains(text, "--config") {
				t.Errorf("%s:\n%s", c.CommandPath(), text)
			}
		}
	}
}

func TestHelpKeepsACommandsOwnFlags(t *testing.T) {
	for line, want := range map[string]string{"orphans --help": "--yes", "init --help": "--protocols", "__complete check --state": "--state-dir"} {
		if out, err := command(t, strings.Fields(line)...).Output(); err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %s", line, err, out)
		}
	}
}

func TestRootHelpGroupsItsCommands(t *testing.T) {
	out, err := command(t, "--help").Output()
	if err != nil || !regexp.MustCompile(`(?s)\nSet up:\n  demo [^\n]*\n  init .*\nRun:\n  serve .*\nInspect:\n.*\nRepair:\n`).Match(out) {
		t.Errorf("%v: %s", err, out)
	}
	for _, c := range rootCommand().Commands() {
		if c.GroupID == "" && !c.Hidden {
			t.Errorf("%s is in no group", c.CommandPath())
		}
	}
}
