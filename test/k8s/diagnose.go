package main

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// diagnose saves the cluster's objects, events, pod logs and kernel logs next to the daemon logs. It
// skips data that is unavailable.
func (c *cluster) diagnose() error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	sources := map[string]func() (string, error){
		"objects.txt": func() (string, error) {
			return c.kubectl(ctx, "get", "nodes,pods,pvc,pv,volumeattachments", "-A", "-o", "wide")
		},
		"events.txt": func() (string, error) { return c.kubectl(ctx, "get", "events", "-A", "--sort-by=.lastTimestamp") },
		"pods.txt":   func() (string, error) { return c.kubectl(ctx, "describe", "pods", "-A") },
		"pods.log":   func() (string, error) { return c.podLogs(ctx) },
	}
	for _, d := range c.daemons {
		if d.name == nodeName || d.name == lateNode {
			sources[d.name+"-kernel.log"] = func() (string, error) { return c.on(ctx, d.name, "dmesg") }
		}
		if d.name == lateNode {
			sources[d.name+"-pods.log"] = func() (string, error) { return c.podLogsOn(ctx, d.name) }
		}
	}
	// The names of the nodes come last, so a node that hangs cannot use up the time for the cluster's objects.
	for _, name := range slices.Sorted(maps.Keys(sources)) {
		text, err := sources[name]()
		if err != nil {
			text += "\n" + err.Error() + "\n"
		}
		if err := os.WriteFile(filepath.Join(c.logs(), name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}
