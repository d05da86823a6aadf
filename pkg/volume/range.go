package volume

// Range is a requested size range in bytes. A field that is zero imposes no restriction.
type Range struct{ RequiredBytes, LimitBytes int64 }

// Check returns an error if the range is invalid.
func (r Range) Check() error {
	return CheckSizeRange(r.RequiredBytes, r.LimitBytes)
}

// Contains reports whether a volume of that size satisfies the range.
func (r Range) Contains(bytes int64) bool {
	return bytes >= r.RequiredBytes && (r.LimitBytes == 0 || bytes <= r.LimitBytes)
}
