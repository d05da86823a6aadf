package machines

// Secrets is a host's part of the saved keys. The only allowed change is a new optional field.
type Secrets struct {
	HostKeys
	Targets []Target `json:"targets,omitempty"`
	// HasEncryptedVolumes is true if the host's daemon knows a volume with a wrapped key.
	HasEncryptedVolumes bool `json:"hasEncryptedVolumes,omitempty"`
	// Unreadable has an error message for each secret that is omitted.
	Unreadable []string `json:"unreadable,omitempty"`
}

// Target holds all that a restore from a backup target needs.
type Target struct {
	Name       string `json:"name"`
	Repository string `json:"repository"`
	// RepositoryID is the ID that restic has given the repository, or "" if the host has never read it.
	RepositoryID string `json:"repositoryID,omitempty"`
	// Installation is the name under which the host has made its backups, or "".
	Installation string `json:"installation,omitempty"`
	// Entries has the form of a Secret or a directory. File is set too if the secrets were in one file.
	Entries map[string][]byte `json:"entries"`
	File    []byte            `json:"file,omitempty"`
}
