package fitness

import (
	"context"
	"net"
	"slices"
	"strings"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/directory/subscriber"
	"github.com/tarn-csi/tarn/pkg/protect/ha"
)

// Pair reaches the directories of both hosts with the settings of one.
type Pair struct {
	Directory config.Directory
	Certs     *certs.Source
}

// Query implements Surveyor.Directories.
func (p Pair) Query(ctx context.Context, cluster *ha.Cluster) ([]directory.Answer, error) {
	_, port, err := net.SplitHostPort(p.Directory.Address)
	if err != nil {
		return nil, err
	}
	var pair []string
	for _, h := range cluster.Hosts {
		pair = append(pair, net.JoinHostPort(h.Address, port))
	}
	answers := subscriber.Query(ctx, subscriber.Options{Servers: pair, TLS: p.Certs.Client})
	// A directory can listen at another address than the nodes' storage traffic.
	others := slices.DeleteFunc(slices.Clone(p.Directory.Followed()), func(server string) bool { return slices.Contains(pair, server) })
	if answers[0].Err == nil && answers[1].Err == nil {
		return answers, nil
	}
	for _, a := range subscriber.Query(ctx, subscriber.Options{Servers: others, TLS: p.Certs.Client}) {
		for i, h := range cluster.Hosts {
			if answers[i].Err != nil && len(a.Reports) > 0 && strings.EqualFold(a.Reports[0].Host, h.Name) {
				answers[i] = a
			}
		}
	}
	return answers, nil
}
