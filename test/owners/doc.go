// Package owners tests that a claim still belongs to the tool that has deployed it, after the plugin has imported,
// returned, replaced or restored it. `make owners` runs it.
//
// The API server, the controller manager, kubectl, Helm, Flux's library, the plugin and the tarn command are real.
// The storage host has a fake pool, and there are neither nodes nor sidecars, so the test needs no guest.
package owners
