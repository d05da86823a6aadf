package room

// maxHeadroom is the upper limit of the headroom, in bytes.
const maxHeadroom = 100 << 30

// metadataBytes is the space that a call needs in addition to its data and reservations.
const metadataBytes = 512 << 10

// Headroom returns the free space below which a pool of the given size evicts its trash.
func Headroom(totalBytes int64) int64 { return min(totalBytes/10, maxHeadroom) }

// Floor returns the free space below which a pool of the given size also evicts volumes with rebind.
func Floor(totalBytes int64) int64 { return Headroom(totalBytes) / 10 }

// Space describes the space that the volumes below a dataset can use.
type Space struct {
	// available counts the bytes that are free now. freeing counts those that ZFS is still freeing, if they were read.
	available, freeing int64
	// total is the size on which the levels depend. It is zero in a vacant pool.
	total int64
	// isShared is false if a quota keeps the jobs from filling the ZFS pool.
	isShared bool
}

func (s Space) expected() int64 { return s.available + s.freeing }

func (s Space) headroom() int64 { return Headroom(s.total) }

// jobLimit returns the free space that jobs leave to the volumes.
func (s Space) jobLimit() int64 { return s.headroom() / 2 }

// bottom returns the free space that even small jobs leave.
func (s Space) bottom() int64 { return 2 * s.floor() }

func (s Space) floor() int64 { return Floor(s.total) }

// BelowHeadroom returns the bytes that the pool lacks for its headroom, or zero.
func (s Space) BelowHeadroom() int64 { return max(0, s.headroom()-s.expected()) }

// BelowFloor returns the bytes that the pool lacks for its floor, or zero.
func (s Space) BelowFloor() int64 { return max(0, s.floor()-s.expected()) }

// allowance returns the bytes that jobs may take in all, including those that they have taken. Below their limit,
// they still get a quarter of the space above the bottom, so that a small job can run in a crowded pool.
func (s Space) allowance(takenBytes int64) int64 {
	free := s.available + takenBytes
	return max(0, free-s.jobLimit(), (free-s.bottom())/4)
}

// step returns the change of the free space that justifies another reading, and a new quota.
func (s Space) step() int64 { return min(s.available, s.jobLimit()) / 16 }
