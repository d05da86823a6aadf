package volume

import (
	"fmt"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// The default and the limits of a volume's size in bytes.
const (
	DefaultBytes int64 = 1 << 30
	MinBytes     int64 = 1 << 20
	MaxBytes     int64 = 1 << 50
)

// CheckSizeRange returns fault.Invalid if no size can satisfy a capacity range. An argument
// that is zero imposes no restriction.
func CheckSizeRange(requiredBytes, limitBytes int64) error {
	switch {
	case requiredBytes < 0 || limitBytes < 0:
		return fault.New(fault.Invalid, "a size must not be negative: required %d, limit %d", requiredBytes, limitBytes)
	case limitBytes > 0 && requiredBytes > limitBytes:
		return fault.New(fault.Invalid, "the required size of %s exceeds the limit of %s", Size(requiredBytes), Size(limitBytes))
	}
	return nil
}

// Size is a number of bytes that prints with the units of Kubernetes.
type Size int64

var sizeUnits = []string{"", "Ki", "Mi", "Gi", "Ti", "Pi", "Ei"}

// Quantity returns the size in the largest unit that gives a whole number, such as 1536Mi.
func (s Size) Quantity() string {
	unit := 0
	for ; s != 0 && s%1024 == 0; s /= 1024 {
		unit++
	}
	return fmt.Sprintf("%d%s", int64(s), sizeUnits[unit])
}

// Rounded returns the size rounded to three significant digits, such as 1.5Gi, for use in
// tables.
func (s Size) Rounded() string {
	value, unit := float64(s), 0
	for ; value >= 1024; value /= 1024 {
		unit++
	}
	if value >= 999.5 { // %g would write an exponent
		return fmt.Sprintf("%.0f%s", value, sizeUnits[unit])
	}
	return fmt.Sprintf("%.3g%s", value, sizeUnits[unit])
}

// String returns the exact size for a message, such as "10Gi" or "1000000000 bytes (954Mi)".
func (s Size) String() string {
	switch {
	case s < 1024:
		return fmt.Sprintf("%d bytes", int64(s))
	case s%(1<<20) == 0 || s < 1<<20 && s%1024 == 0:
		return s.Quantity()
	}
	return fmt.Sprintf("%d bytes (%s)", int64(s), s.Rounded())
}
