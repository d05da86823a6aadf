package config

import (
	"slices"
	"strings"
)

func normalizeDataset(name string) string { return strings.TrimRight(strings.TrimSpace(name), "/") }

func (c *Config) checkImportFrom() error {
	for _, parent := range c.ImportFrom {
		if !parentPattern.MatchString(parent+"/child") || slices.ContainsFunc(strings.Split(parent, "/"), hasInvalidDots) { // a whole pool is valid too
			return invalidSetting("importFrom", parent, "the name of a dataset as `zfs list` shows it, such as tank/k8s")
		}
	}
	return nil
}
