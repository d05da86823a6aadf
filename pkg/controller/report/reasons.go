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
