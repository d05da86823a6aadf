package volume

import "fmt"

// These optional keys of the publish context describe the content of a disk.
const (
	KeyFormat = "format"
	KeyRoot   = "root"
	KeyZeroed = "zeroed"
)

// Format controls whether a node may create a filesystem on a disk.
type Format string

const (
	// FormatIfBlank means that the storage host found no data on the disk when it published the
	// volume. The node must still check that the disk is blank before formatting it. The publish
	// context might be outdated, and older controllers send this value for every disk.
	FormatIfBlank Format = ""
	// FormatNever means that the disk has been written to, so the node must not take it for blank.
	FormatNever Format = "never"
)

// Root is the owner and mode for the root directory of a new filesystem.
type Root struct{ UID, GID, Mode uint32 }

// String returns UID:GID:MODE with an octal mode.
func (r Root) String() string { return fmt.Sprintf("%d:%d:%04o", r.UID, r.GID, r.Mode) }

// putDisk stores the optional keys of a disk in m, unless they have their default values.
func (c PublishContext) putDisk(m map[string]string) {
	if c.Format != FormatIfBlank {
		m[KeyFormat] = string(c.Format)
	}
	if c.Zeroed {
		m[KeyZeroed] = "true"
	}
	if c.Multipath {
		m[KeyMultipath] = "true"
	}
	if c.Root != nil {
		m[KeyRoot] = c.Root.String()
	}
}

// disk parses the optional keys of a disk, and stores their values in c.
func (p *parser) disk(c *PublishContext) {
	if s, ok := p.m[KeyFormat]; ok {
		c.Format = FormatNever
		p.check(KeyFormat, s, Format(s) == FormatNever || s == "resume") // attachments from 0.6.0 can have either word
	}
	if s, ok := p.m[KeyZeroed]; ok {
		p.check(KeyZeroed, s, s == "true" || s == "false")
		c.Zeroed = s == "true"
	}
	if s, ok := p.m[KeyMultipath]; ok {
		p.check(KeyMultipath, s, s == "true" || s == "false")
		c.Multipath = s == "true"
	}
	if s, ok := p.m[KeyRoot]; ok {
		var r Root
		_, err := fmt.Sscanf(s, "%d:%d:%o", &r.UID, &r.GID, &r.Mode)
		p.check(KeyRoot, s, err == nil && r.Mode <= 0o7777 && r.String() == s)
		c.Root = &r
	}
}
