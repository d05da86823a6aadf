//go:build unix

package plugin

func enableControlSequences() {}
