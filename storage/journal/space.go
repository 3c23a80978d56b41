package journal

// The journal's two files take at most a tenth of their volume, and 512 MiB. They never make the directory full: they grow only while
// twice the directory's reserve stays free, and are removed when the free space has fallen halfway from there to the reserve.

// DefaultFileBytes leaves a file of 256 MiB room for truncations.
const DefaultFileBytes = 240 << 20

// leastTruncationRoom is for the rounds that have only truncations, which a file also takes when it is too full for tails.
const leastTruncationRoom = 64 * page

// fileLimits are the positions in a file up to which it takes tails, and truncations.
type fileLimits struct{ tails, truncations int64 }

// isFull leaves a margin, so that the last rounds of a file need not turn tails away.
func (l fileLimits) isFull(end int64) bool { return end > 0 && end >= l.tails-l.tails/32 }

// limitsOf needs the file to belong to the caller.
func (j *Journal) limitsOf(f *journalFile) fileLimits {
	volume, tails := j.opts.Space.Measured(), j.opts.FileBytes
	room := max(tails/15, leastTruncationRoom)
	if share := volume.TotalBytes / 20; share > 0 && share < tails+room {
		room = max(share/16, leastTruncationRoom)
		tails = min(tails, share-room)
	}
	limits := fileLimits{tails: max(tails, 0), truncations: max(tails, 0) + room}
	if volume.TotalBytes > 0 {
		limits.tails = min(limits.tails, f.size+max(volume.FreeBytes-2*volume.ReserveBytes, 0))
	}
	if j.lacksSpace() {
		limits.tails = 0
	}
	limits.tails -= limits.tails % page
	return limits
}

func (j *Journal) lacksSpace() bool {
	volume := j.opts.Space.Measured()
	return volume.Full || volume.FreeBytes/3 < volume.ReserveBytes/2
}

// YieldSpace is the periodic task that removes both files when the volume fills.
func (j *Journal) YieldSpace() {
	for range j.files {
		if j.lacksSpace() {
			j.releaseOne(func(f *journalFile) bool { return f.size > 0 })
		}
	}
}
