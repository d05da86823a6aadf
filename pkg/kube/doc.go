// Package kube contains Tarn's Kubernetes-specific code.
//
// [Client] holds client-go's clients for the API groups that Tarn uses. [Recorder] reports problems of volumes and pools
// as events. [DriverWatcher] checks the CSIDriver object against the configuration. [PersistentVolumes] builds manifests
// for existing volumes, and needs no cluster.
//
// Package keyservice gives each node its CHAP key. Code that talks to the API server belongs here, unless it
// decides about data, as pkg/protect/rebind and pkg/protect/nodeloss do.
package kube
