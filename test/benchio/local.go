package main

import (
	"errors"
	"fmt"

	"github.com/tarn-csi/tarn/pkg/volume"
)

// These names take the place of the protocol for a volume with local access.
const (
	dataset = "dataset"
	zvol    = "zvol"
)

var localKinds = []string{dataset, zvol}

// networkOf maps each local kind to the protocol of its class.
var networkOf = map[string]string{dataset: volume.NFS, zvol: volume.ISCSI}

const (
	// maxLocalCost limits a local workload, relative to a filesystem that is mounted by hand.
	maxLocalCost = 1.05
	// maxLocalStaging limits the staging of a local dataset, relative to NFS.
	maxLocalStaging = 1.0 / 3
)

func (r results) formatLocalWorkloads() string {
	text := header("Instructions, relative to a mount by hand", "Local dataset", "NFS", "Local disk", "iSCSI")
	for _, w := range workloads {
		cells := []string{w.name}
		for _, kind := range localKinds {
			base := r.instructions(kind, byHand, w.name)
			cells = append(cells, ratio(r.instructions(kind, tarn, w.name), base), ratio(r.instructions(networkOf[kind], tarn, w.name), base))
		}
		text += line(cells...)
	}
	return text
}

// checkLocal fails if a measured figure of local access exceeds its limit.
func (r results) checkLocal() error {
	var all []error
	for _, kind := range localKinds {
		for _, w := range workloads {
			if cost := r.instructions(kind, tarn, w.name) / r.instructions(kind, byHand, w.name); cost > maxLocalCost {
				all = append(all, fmt.Errorf("%s costs %.3f of a mount by hand, and the limit is %.2f", figureName(kind, tarn, w.name), cost, maxLocalCost))
			}
		}
	}
	for _, row := range []string{stageBlank, stageFormatted} {
		if cost := r.instructions(dataset, staging, row) / r.instructions(volume.NFS, staging, row); cost > maxLocalStaging {
			all = append(all, fmt.Errorf("%s costs %.3f of NFS, and the limit is %.2f", figureName(dataset, staging, row), cost, maxLocalStaging))
		}
	}
	return errors.Join(all...)
}
