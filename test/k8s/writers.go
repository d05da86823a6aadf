package main

import (
	"context"
	_ "embed"
	"fmt"
	"strings"
)

//go:embed objects/writer.yaml
var writerYAML string

// enoughRecords is how many writes must succeed or fail before the test continues.
const enoughRecords = 10

func (c *cluster) startWriters(ctx context.Context) (string, error) {
	if _, err := c.kubectl(ctx, "cordon", nodeName); err != nil {
		return "", err
	}
	found, err := c.startWritersOn(ctx, lateNode)
	if err == nil {
		_, err = c.kubectl(ctx, "uncordon", nodeName)
	}
	return found, err
}

// startWritersOn expects that no other node accepts pods.
func (c *cluster) startWritersOn(ctx context.Context, node string) (string, error) {
	c.writersNode = node
	if err := c.each(ctx, "statefulset", "-writer", "jsonpath={.status.readyReplicas}=1", writerYAML); err != nil {
		return "", err
	}
	return c.awaitRecords(ctx, node, "written")
}

func (c *cluster) journal(ctx context.Context, node string, s story) (string, error) {
	return c.on(ctx, node, "cat", "/run/journal/"+s.protocol)
}

// awaitRecords waits until enough writes of each protocol have had a result on a node.
func (c *cluster) awaitRecords(ctx context.Context, node, result string) (string, error) {
	var found []string
	for _, s := range stories {
		journal, err := c.awaitJournal(ctx, node, s, result, enoughRecords)
		if err != nil {
			return "", err
		}
		found = append(found, fmt.Sprintf("%s: %d %s", s.protocol, len(recordsWith(result, journal)), result))
	}
	return strings.Join(found, ", "), nil
}

// awaitJournal returns a writer's journal when it has some records with a result.
func (c *cluster) awaitJournal(ctx context.Context, node string, s story, result string, wanted int) (journal string, err error) {
	err = until(ctx, func(ctx context.Context) error {
		journal, err = c.journal(ctx, node, s)
		if count := len(recordsWith(result, journal)); err == nil && count < wanted {
			err = fmt.Errorf("%s has %d %s records over %s:%s", node, count, result, s.protocol, tail(journal))
		}
		return err
	})
	return journal, err
}

// recordFile reads a writer's file without the node's cache.
func (c *cluster) recordFile(ctx context.Context, s story) (string, error) {
	return c.kubectl(ctx, "exec", s.protocol+"-writer-0", "--", "/dd", "if=/data/records", "iflag=direct", "bs=1M", "count=1")
}

func (c *cluster) deleteWriters(ctx context.Context) (string, error) {
	if _, err := c.kubectl(ctx, "delete", "statefulsets", "--all"); err != nil {
		return "", err
	}
	// Their volumes must be gone before Tarn is uninstalled.
	return "", until(ctx, func(ctx context.Context) error {
		claims, err := c.kubectl(ctx, "get", "pv", "-o", "jsonpath={.items[*].spec.claimRef.name}")
		if err == nil && strings.Contains(claims, "-writer-") {
			err = fmt.Errorf("these claims still have volumes: %s", claims)
		}
		return err
	})
}
