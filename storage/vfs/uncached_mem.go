package vfs

import (
	"slices"
	"syscall"
)

// Loss is the way in which a file system treats the pages of a failed Sync; see Fault.LosesWrites.
type Loss int

const (
	// LikeXFS shows the loss to ReadUncachedAt, and stores the pages if they are written again.
	LikeXFS Loss = iota
	// LikeExt4 leaves the new blocks unwritten. They stay zeros on the disk, even if they are written again, until a truncation frees them.
	LikeExt4
	// LikeNewerExt4 is LikeExt4, but ReadUncachedAt of those blocks fails, as it does in some versions of Linux.
	LikeNewerExt4
	// LikeBtrfs serves ReadUncachedAt from the page cache, as btrfs does for a file that is stored inline.
	LikeBtrfs
)

// Losses has every Loss.
var Losses = []Loss{LikeXFS, LikeExt4, LikeNewerExt4, LikeBtrfs}

func (l Loss) String() string { return [...]string{"XFS", "ext4", "newer ext4", "btrfs"}[l] }

// lostWrites is what failed Syncs have left of a file in the page cache only.
type lostWrites struct {
	like Loss
	// from and to bound the bytes that LikeExt4 leaves unwritten.
	from, to int64
}

// loseWrites is Fault.LosesWrites. The file's size is not in its pages, so a later Sync still makes the size durable.
func (f *memFile) loseWrites(like Loss) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	n := f.n
	if n.lost == nil {
		n.lost = &lostWrites{}
	}
	if n.lost.like = like; (like == LikeExt4 || like == LikeNewerExt4) && n.lost.from >= n.lost.to {
		n.lost.from, n.lost.to = int64(len(n.synced)), int64(len(n.data))
	}
	truncations := slices.DeleteFunc(n.ops, func(op fileOp) bool { return op.data != nil })
	n.ops = append(truncations, fileOp{off: int64(len(n.data))})
}

// reachesDisk returns a copy of what a Sync stores of a write. l may be nil.
func (l *lostWrites) reachesDisk(p []byte, off int64) []byte {
	p = append([]byte{}, p...)
	if l != nil {
		if from, to := max(l.from-off, 0), min(l.to-off, int64(len(p))); from < to {
			clear(p[from:to])
		}
	}
	return p
}

func (f *memFile) ReadUncachedAt(p []byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.n.lost == nil || f.n.lost.like == LikeBtrfs {
		return f.read(f.n.data, p, off)
	}
	if l := f.n.lost; l.like == LikeNewerExt4 && max(l.from, off) < min(l.to, off+int64(len(p))) {
		return 0, memError("read", f.name, syscall.EIO)
	}
	return f.read(f.n.durableAfterSync(), p, off)
}
