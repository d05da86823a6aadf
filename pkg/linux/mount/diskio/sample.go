package diskio

import (
	"bytes"
	"fmt"
	"strconv"
)

// HeaderBytes is the size of a Sample's header. It covers the primary superblock of ext and
// XFS.
const HeaderBytes = 4096

// Sample summarizes the regions that the child process has read. The child inspects the data
// itself, so that megabytes of zeros do not pass through a pipe.
type Sample struct {
	// Header is the start of the data, padded with zeros.
	Header [HeaderBytes]byte
	// Bytes is the amount of data.
	Bytes int64
	// NonZero is true if the data contains a byte other than zero.
	NonZero bool
	// Mark is the serial in the mark of an unfinished mkfs, or "".
	Mark string
}

var zeros [4096]byte

func (s *Sample) add(data []byte) {
	if s.Bytes < HeaderBytes {
		copy(s.Header[s.Bytes:], data)
	}
	s.Bytes += int64(len(data))
	for !s.NonZero && len(data) > 0 {
		n := min(len(data), len(zeros))
		s.NonZero, data = !bytes.Equal(data[:n], zeros[:n]), data[n:]
	}
}

// Encode returns the child's output for the sample: the header, followed by a line with the
// other fields.
func (s *Sample) Encode() []byte {
	return []byte(string(s.Header[:]) + strconv.FormatInt(s.Bytes, 10) + " " + strconv.FormatBool(s.NonZero) + " " + strconv.Quote(s.Mark) + "\n")
}

// ParseSample decodes the child's output. It rejects incomplete output.
func ParseSample(output []byte) (*Sample, error) {
	s := new(Sample)
	line := output[copy(s.Header[:], output):]
	if _, err := fmt.Sscanf(string(line), "%d %t %q", &s.Bytes, &s.NonZero, &s.Mark); err != nil || !bytes.Equal(output, s.Encode()) {
		return nil, fmt.Errorf("cannot parse the %d bytes of output from %s: the summary of the disk is incomplete", len(output), Tool)
	}
	return s, nil
}
