package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// maxSpread is the largest factor by which two identical volumes may differ.
const maxSpread = 1.1

// figure is one measurement. A list has a value for each round.
type figure struct {
	Instructions []int64 `json:"instructions,omitempty"`
	// Milliseconds is the guest's time. Its idle part depends on the real machine.
	Milliseconds []int64 `json:"milliseconds,omitempty"`
	Commands     int64   `json:"commands,omitempty"`
	RoundTrips   int64   `json:"roundTrips,omitempty"`
	// Bytes is the traffic of a workload, or the memory of one volume.
	Bytes int64 `json:"bytes,omitempty"`
}

// results holds the figures by figureName.
type results map[string]figure

func figureName(protocol, column, row string) string { return protocol + "/" + column + "/" + row }

func loadResults(file string) (results, error) {
	r := results{}
	text, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot resume from %s: %w", file, err)
	}
	return r, nil
}

// save replaces the file in one step, so that the guest can be stopped at any time.
func (r results) save(file string) error {
	text, err := json.Marshal(r)
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o755)); err != nil {
		return err
	}
	f, err := os.Create(file + ".new")
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), file)
}

// median returns NaN for a missing figure.
func median(values []int64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	return float64(sorted[(len(sorted)-1)/2]+sorted[len(sorted)/2]) / 2
}

// fewest returns the instructions of the cheapest round, because unrelated work can only add some. It returns NaN for a missing figure.
func fewest(instructions []int64) float64 {
	if len(instructions) == 0 {
		return math.NaN()
	}
	return float64(slices.Min(instructions))
}

func (r results) instructions(protocol, column, row string) float64 {
	return fewest(r[figureName(protocol, column, row)].Instructions)
}

// checkControls fails if the noise is too large to tell settings apart.
func (r results) checkControls() error {
	var all []error
	for _, protocol := range volume.Protocols() {
		for _, w := range workloads {
			a, b := r.instructions(protocol, tarn, w.name), r.instructions(protocol, control, w.name)
			if spread := max(a/b, b/a); spread > maxSpread {
				all = append(all, fmt.Errorf("%s differs from an identical volume by a factor of %.2f", figureName(protocol, control, w.name), spread))
			}
		}
	}
	return errors.Join(all...)
}
