package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"path"
	"slices"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/controller/report"
	"github.com/tarn-csi/tarn/pkg/daemon/api"
	"github.com/tarn-csi/tarn/pkg/diagnose/bugreport"
)

// Replica is one host's copy of a pool.
type Replica struct {
	report.Replica
	// On is the host that has this copy.
	On string `json:"on,omitempty"`
}

// Replicas lists all copies of each pool. With refresh, the hosts read their pools first.
func (f *Fleet) Replicas(ctx context.Context, refresh bool) ([]Replica, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	answers, errs := each(f.Hosts, func(h *Host) ([]report.Replica, error) { return call(ctx, h, api.ListReplicas, refresh, nil) })
	list := []Replica{}
	for i, h := range f.Hosts {
		for _, r := range answers[i] {
			if !slices.Contains(f.foreign, r.Pool) {
				list = append(list, Replica{r, h.Name})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Replica) int { return cmp.Compare(a.Pool, b.Pool) })
	return list, errors.Join(errs...)
}

// Report returns the files of each host's bug report, below hosts/NUMBER-NAME.
func (f *Fleet) Report(ctx context.Context) (files []bugreport.File) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	answers, errs := each(f.Hosts, func(h *Host) ([]api.ReportFile, error) { return call(ctx, h, api.GetReport, admin.None{}, nil) })
	for i, h := range f.Hosts {
		// The names come from the host, and must not lead out of the archive's directory.
		dir := fmt.Sprintf("hosts/%d-%s", i+1, url.QueryEscape(h.Name))
		if errs[i] != nil {
			files = append(files, bugreport.File{Name: dir + ".txt", Error: errs[i].Error()})
		}
		for _, file := range answers[i] {
			files = append(files, bugreport.File{Name: dir + path.Join("/", file.Name), Bytes: len(file.Content), Content: file.Content, Error: file.Error})
		}
	}
	return files
}
