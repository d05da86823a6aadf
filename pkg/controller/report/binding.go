package report

// Binding describes the claim to which a volume's PersistentVolume is bound.
type Binding struct{ VolumeID, UUID, Namespace, Claim, PersistentVolume string }
