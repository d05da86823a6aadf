// Package config loads and validates the driver's configuration. Settings come from a YAML
// file and from flags, which override the file.
//
// Each setting belongs here, with its default and its validation. The parameters of a StorageClass are in
// pkg/controller/class. Package label selects pools by their labels.
package config
