package volume

// PropPrefix is the prefix of all ZFS user properties that the driver sets. The property
// values are words, numbers or JSON. A value never contains a tab or newline, because these
// characters separate the fields and lines in the output of zfs.
const PropPrefix = "tarn:"

// PropDriver is set on the parent dataset of a pool. Its value is the name of the driver
// that owns the dataset.
const PropDriver = "tarn:driver"

// PropMasterKey is set on the parent dataset of a pool. Its value is the fingerprint of the
// CHAP master key, if the controller keeps that key in a Secret.
const PropMasterKey = "tarn:masterkey"

// PropKeyFile is like PropMasterKey, but applies to a master key from a file. It is a separate property,
// because older versions have left PropMasterKey unchanged when such a key was rotated.
const PropKeyFile = "tarn:keyfile"

// PropIsolation is set on the parent dataset of a pool that no version before 0.7.0 has served. Nodes mount the NFS
// volumes of such a pool only if they can isolate their pods.
const PropIsolation = "tarn:isolation"

// PropZone is set on the parent dataset of a pool. Its value is the zone that the router gives the pool.
const PropZone = "tarn:zone"

// PropMixedRecords marks a filesystem whose recordsize has grown, so that its copies can have other block sizes.
// On a copy, its value is the term in which that copy accepts incremental streams.
const PropMixedRecords = "tarn:mixed-records"

// PropImports is set on the parent dataset of a pool with high availability. It lists the last import
// of each host, starting with the oldest.
const PropImports = "tarn:imports"

// PropRole is set on the parent dataset of a pool that has been copied to another host. Its value is JSON.
const PropRole = "tarn:role"

// PropExchanging is set on the parent dataset while volumes are being replaced. Its value is JSON.
const PropExchanging = "tarn:exchanging"

// These prefixes start the properties of the dataset .incoming. No volume inherits from it.
const (
	// PropDestroyed is followed by the start of a UUID, and lists recently destroyed volumes.
	PropDestroyed = "tarn:destroyed."
	// PropEvicted is followed by the UUID of a volume with rebind that the trash has destroyed early.
	PropEvicted = PropDestroyed + "early."
	// PropExpired is followed by the UUID of a volume with rebind that has expired, or was removed from the trash.
	PropExpired = PropDestroyed + "expired."
	// PropRestoring is followed by a key, and names the backup of a restore that has not finished.
	PropRestoring = "tarn:restoring."
	// PropParent is followed by the name of a user property that the parent of a standby gets when it becomes active.
	PropParent = "tarn:parent."
)

// The properties of a volume.
const (
	// PropName stores the name that the orchestrator gave the volume. Its presence marks the
	// dataset as a volume.
	PropName     = "tarn:name"
	PropUUID     = "tarn:uuid"
	PropProtocol = "tarn:protocol"
	// PropRequest, PropSize and PropSource record how the volume was created.
	PropRequest = "tarn:request"
	PropSize    = "tarn:size"
	PropSource  = "tarn:source"
	// PropNode is a prefix that is followed by a node name. Each such property records that the
	// volume is published to that node.
	PropNode = "tarn:node."
	// PropLastPublication stores the highest PublicationID that the volume has had.
	PropLastPublication = "tarn:last-publication"
	// PropOwner names the claim or pod for which the volume was created.
	PropOwner = "tarn:owner"
	// PropClaimed is optional. It stores requested sizes as JSON, because a volume can be larger
	// than was requested.
	PropClaimed = "tarn:claimed"
	// PropContent stores, as JSON, what the driver knows about the data on a zvol. If a volume
	// was adopted or was created by an older version, the property is added the next time the
	// volume is published.
	PropContent = "tarn:content"
	// PropSync marks a zvol on which Tarn, and not its administrator, has set sync=always. With another value,
	// it shows that the value of sync was chosen.
	PropSync = "tarn:sync"
	// PropKey stores the wrapped encryption key as JSON. A long value continues in properties
	// whose names start with PropKey and a dot.
	PropKey = "tarn:key"
	// PropDeleted stores, as JSON, when a volume in the trash was deleted and when it expires.
	PropDeleted = "tarn:deleted"
	// PropRollback stores, as JSON, the size and reservation that a zvol must get back after a rollback.
	PropRollback = "tarn:rollback"
	// PropPolicy stores, as JSON, the schedule of a volume's snapshots and the target and schedule of its backups.
	PropPolicy = "tarn:policy"
	// PropBackup stores, as JSON, the time and target of the last backup, with the volume's UUID.
	PropBackup = "tarn:backup"
	// PropRestored identifies the backup from which a volume was restored, and the volumes that it replaces.
	PropRestored = "tarn:restored"
	// PropChoice stores, as JSON, that the volume's claim has chosen it, and which other volumes it replaces.
	PropChoice = "tarn:choice"
	// PropSubstitute is JSON that names the volume whose ID this one takes in a replacement.
	PropSubstitute = "tarn:substitute"
	// PropCluster stores, as JSON, the Kubernetes cluster of a volume, and how its claim got it.
	PropCluster = "tarn:cluster"
	// PropSavepoints lists, as JSON, the snapshots that rebinds have taken of a volume, with their expiries.
	PropSavepoints = "tarn:savepoints"
	// PropFilesystemID stores the ID in the NFS file handles of a volume that was rebound, or whose pool has been copied.
	PropFilesystemID = "tarn:fsid"
	// PropGeneration identifies the last promotion or rebind of this volume.
	PropGeneration = "tarn:generation"
	// PropMountpoint holds a volume's own mountpoint while its pool is a standby.
	PropMountpoint = "tarn:mountpoint"
	// PropReplaces marks a received dataset or snapshot as complete. Its value is the name that it will get.
	PropReplaces = "tarn:replaces"
	// PropPending is followed by the name of a size that a volume gets at the end of its round, or in a promotion.
	PropPending = "tarn:pending."
	// PropVanished marks a volume of a standby that the sender has lost. PropDamaged marks one with unreadable data.
	PropVanished = "tarn:vanished"
	PropDamaged  = "tarn:damaged"
)

// These properties exist only on snapshots. They are set when the snapshot is created,
// together with PropName and PropSize. A snapshot inherits the remaining properties from its
// volume.
const (
	PropCreated = "tarn:created"
	PropGroup   = "tarn:group"
	// PropSnapshot is optional. It names the orchestrator's object for the snapshot, as JSON.
	PropSnapshot = "tarn:snapshot"
	// PropVolume is set by a rebind. It keeps the volume's former name in the snapshot's ID.
	PropVolume = "tarn:volume"
)

// PropImport holds what the undo of an import from another driver needs.
const PropImport = "tarn:import"
