// Package published caches the node addresses to which each volume is published.
//
// A [Cache] is keyed by the identity of the export, record.Volume.ExportID. It stores nothing outside
// memory, and its mutex is private.
package published
