package volume

// Owner identifies the claim or pod that uses a volume.
type Owner struct {
	Claim     string `json:"claim,omitempty"`
	Pod       string `json:"pod,omitempty"`
	Namespace string `json:"namespace,omitempty"`
	Volume    string `json:"volume,omitempty"`
}

// String returns the name of the pod, the claim or the PersistentVolume.
func (o Owner) String() string {
	switch {
	case o.Pod != "":
		return "pod " + o.Namespace + "/" + o.Pod
	case o.Claim != "" && o.Namespace != "":
		return o.Namespace + "/" + o.Claim
	case o.Claim != "":
		return o.Claim
	}
	return o.Volume
}

// HasClaimOf reports whether both owners are claims with the same namespace and name.
func (o Owner) HasClaimOf(other Owner) bool {
	return o.Claim != "" && o.Claim == other.Claim && o.Namespace == other.Namespace
}
