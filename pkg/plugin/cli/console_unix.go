//go:build unix

package cli

func enableControlSequences() {}
