package main

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"strings"
)

// runner is an input of every piece, because it sets the environment and checks the proofs.
//
//go:embed process.go
var runner string

// inputsKey returns a hash of everything in the checkout that the result of a piece depends on. It is the same on
// each machine: a guest image counts by the files that define it, and Go by go.mod.
func (q qualifier) inputsKey(p piece) (string, error) {
	files, err := q.checkout.Hash(p.packages...)
	return fmt.Sprintf("%.12x", sha256.Sum256(fmt.Appendln(nil, files, runner, p.tools, p.target, p.proofs, p.images))), err
}

// standing is what the stored results say about a piece in this checkout.
type standing struct {
	piece
	history history
	// last is the last result with the checkout's version.
	last result
	// isCurrent is true if the piece's inputs are still those of last.
	isCurrent bool
	// isDone is true if the qualification needs no further run of the piece.
	isDone bool
}

// standings returns the standing of each piece.
func (q qualifier) standings() ([]standing, error) {
	histories, err := q.results.read()
	if err != nil {
		return nil, err
	}
	// The commit that sets the version of a release is its freeze.
	isFrozen := !strings.HasSuffix(q.version, "-dev")
	var all []standing
	for _, p := range q.pieces {
		key, err := q.inputsKey(p)
		if err != nil {
			return nil, err
		}
		s := standing{piece: p, history: histories[p.name]}
		s.last = s.history.last(q.version)
		s.isCurrent = s.last.Inputs == key
		earlierPassSuffices := isFrozen && !p.isCore()
		s.isDone = s.last.State == passed && (s.isCurrent || earlierPassSuffices)
		all = append(all, s)
	}
	return all, nil
}
