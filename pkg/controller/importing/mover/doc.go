// Package mover is the storage host's part of `kubectl tarn import`. It moves a dataset from the parent of another CSI
// driver into a pool, and back. It copies no data, and destroys no dataset.
//
// All its state is one property of the dataset (journal.go), so each step continues after a crash.
package mover
