package report

// Values of volume.Condition.Reason.
const (
	PoolDegraded         = "PoolDegraded"
	PoolSuspended        = "PoolSuspended"
	PoolUnavailable      = "PoolUnavailable"
	PropertiesUnreadable = "PropertiesUnreadable"
	EncryptionKeyMissing = "EncryptionKeyMissing"
	WrappedKeyUnusable   = "WrappedKeyUnusable"
	NotMounted           = "NotMounted"
	MountedElsewhere     = "MountedElsewhere"
	ServerUnavailable    = "ServerUnavailable"
	CHAPPairMissing      = "CHAPPairMissing"
	NotExported          = "NotExported"
	ExportIncomplete     = "ExportIncomplete"
	WritesAtRisk         = "WritesAtRisk"
	WrongDisk            = "WrongDisk"
)

// Starting is the reason why a controller is not ready before its first reconcile.
const Starting = "the driver is starting"
