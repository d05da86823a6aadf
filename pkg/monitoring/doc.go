// Package monitoring serves Prometheus metrics, health probes and a status page over HTTP.
//
// Requests read in-memory state from [Sources]: the running operations and the last results of
// the background loops. Only the status page and the optional metrics of single volumes also read
// the usage of the volumes. Without those metrics, the number of series does not depend on the
// number of volumes.
//
// Package trace sends spans to OpenTelemetry. The rules that decide what is wrong belong in pkg/status.
package monitoring
