// Package reassign finds the earlier volumes of a claim in this host's pools, and gives one to a new claim or
// cluster. It knows nothing of Kubernetes: package rebind decides, and sends an [Order].
//
// A reassignment sets the volume's new properties, and then renames its dataset. After the rename, a late call with the
// old ID finds nothing. Before it, the volume is still a candidate for its claim, so a retry starts again.
// No reassignment removes a dataset.
//
// The package has no state. It locks the claim's name, the old and the new ID, and the trash if the volume is there.
package reassign
