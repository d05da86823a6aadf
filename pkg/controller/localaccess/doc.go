// Package localaccess decides whether a node uses a volume locally, and begins and ends that use. Package publish
// stores the decision in the publication.
//
//   - [Local] holds the rules. A nil *Local offers no local access.
//   - [Machine] is what it needs from the kernel, and [Linux] implements that.
//
// The package keeps its state in the grants. The caller must lock a volume before it changes that state.
package localaccess
