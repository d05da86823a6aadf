// Package importing defines the messages with which `kubectl tarn import` moves a dataset between another CSI driver
// and Tarn. Package plugin/importer sends them, and package importing/mover answers them on the storage host.
//
// The plugin can be newer or older than the host, so steps and JSON fields must not change.
package importing
