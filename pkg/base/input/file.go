package input

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"strings"
	"unicode/utf16"

	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// ReadText reads a text file and fails if its size in bytes exceeds the limit. It removes
// any byte order mark. It also converts UTF-16 to UTF-8, because PowerShell writes UTF-16
// files.
func ReadText(path string, limit int) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	raw, err := io.ReadAll(io.LimitReader(f, int64(limit)+1))
	if err := errors.Join(err, f.Close()); err != nil {
		return "", err
	}
	if len(raw) > limit {
		return "", fault.New(fault.Invalid, "%s is larger than the limit of %d KiB: check that it is the right file", path, limit>>10)
	}
	var order binary.ByteOrder
	switch {
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}):
		order = binary.LittleEndian
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return strings.TrimPrefix(string(raw), "\ufeff"), nil
	}
	if len(raw)%2 != 0 {
		return "", fault.New(fault.Invalid, "%s is incomplete UTF-16 text: save it as UTF-8", path)
	}
	var units []uint16
	for i := 2; i < len(raw); i += 2 {
		units = append(units, order.Uint16(raw[i:]))
	}
	return string(utf16.Decode(units)), nil
}
