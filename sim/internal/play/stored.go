package main

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/judge"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// replicaFiles reads a replica from its machine's disk, at any moment and without the broker's code. That happens at every
// commit, so it reads only the headers of batches, and each of them once.
type replicaFiles struct {
	m *machine
	h *history
	// headers belong to one state of the disk, which a power cut or an operator replaces.
	disk    *vfs.Mem
	headers map[string]*segmentHeaders
	// newest is the last file that had batches.
	newest string
}

type segmentHeaders struct {
	batches []judge.Span
	places  []batchPlace
	// last is the header of the last batch, which is at the position lastAt.
	last   [protocol.BatchHeaderLen]byte
	lastAt int64
}

// batchPlace is where a batch lies in its file.
type batchPlace struct {
	at            int64
	size          int
	transactional bool
}

func (h *history) filesAt(m *machine) *replicaFiles {
	r := h.files[m.id]
	if r == nil || r.disk != m.disk.Files {
		r = &replicaFiles{m: m, h: h, disk: m.disk.Files, headers: map[string]*segmentHeaders{}}
		h.files[m.id] = r
	}
	return r
}

// segmentsIn lists the files of the replica in one log directory that may hold batches, also in the middle of a roll or a swap.
// It returns none for another topic of the same name.
func (r *replicaFiles) segmentsIn(logDir string) (names []string, movedAway bool) {
	dir := path.Join(logDir, r.h.String())
	entries, _ := r.disk.List(dir) // it is in only one of them
	ours := false
	for _, e := range entries {
		switch name := path.Join(dir, e.Name); {
		case e.Name == "partition.metadata":
			ours = bytes.Equal(r.m.readFile(name), fmt.Appendf(nil, "version: 0\ntopic_id: %s\n", metadata.FormatID(r.h.id.Topic)))
		case e.Name == "moved-to":
			movedAway = true
		case strings.HasSuffix(name, ".log"), strings.HasSuffix(name, ".log.swap"), strings.HasSuffix(name, ".next"):
			names = append(names, name)
		}
	}
	if !ours {
		return nil, false
	}
	return names, movedAway
}

// segments is empty if the machine has no log of the partition. A machine has two logs during a move, and if the replica was
// created again while its first directory was offline. Then the log counts that a start would use.
func (r *replicaFiles) segments() (names []string) {
	obsolete := true
	for _, dir := range r.m.s.LogDirs {
		here, movedAway := r.segmentsIn(dir)
		if len(here) > 0 && (names == nil || !movedAway && (obsolete || !r.endsBefore(here, names))) {
			names, obsolete = here, movedAway
		}
	}
	return names
}

// endsBefore tells whether the first log ends in an older leader epoch than the second, or at a lower offset of the same epoch.
func (r *replicaFiles) endsBefore(first, second []string) bool {
	end := func(names []string) []int64 {
		log, epoch := r.readSegments(names), int32(-1)
		if n := len(log.Batches); n > 0 {
			epoch = log.Batches[n-1].Epoch
		}
		return []int64{int64(epoch), log.End}
	}
	defer func(newest string) { r.newest = newest }(r.newest)
	return slices.Compare(end(first), end(second)) < 0
}

func (r *replicaFiles) exists() bool { return len(r.segments()) > 0 }

// start is the base offset of the first segment, or 0 if there is none.
func (r *replicaFiles) start() int64 {
	for _, name := range slices.Sorted(slices.Values(r.segments())) {
		if base, err := baseOffsetOf(name); err == nil {
			return base
		}
	}
	return 0
}

// baseOffsetOf fails for the files of a roll or a swap.
func baseOffsetOf(segment string) (int64, error) {
	return strconv.ParseInt(strings.TrimSuffix(path.Base(segment), ".log"), 10, 64)
}

// logDir is "" if the machine has no log of the partition.
func (r *replicaFiles) logDir() string {
	if names := r.segments(); len(names) > 0 {
		return path.Dir(path.Dir(names[0]))
	}
	return ""
}

// read returns the log, and after a power cut what a start has to make of it.
func (r *replicaFiles) read() judge.Stored {
	names := r.segments()
	if t, torn := r.m.torn[r.h]; torn && len(names) > 0 {
		return t.recovered(r.readSegments(names))
	}
	return r.readSegments(names)
}

func (r *replicaFiles) readSegments(names []string) (log judge.Stored) {
	for _, name := range names {
		if base, err := baseOffsetOf(name); err == nil {
			log.End = max(log.End, base)
		}
		batches := r.batchesOf(name)
		if log.Batches = append(log.Batches, batches...); len(batches) > 0 && batches[len(batches)-1].End > log.End {
			log.End, r.newest = batches[len(batches)-1].End, name
		}
	}
	slices.SortStableFunc(log.Batches, func(a, b judge.Span) int { return cmp.Compare(a.First, b.First) })
	return log
}

// readRange returns at least the batches from one offset up to another.
func (r *replicaFiles) readRange(from, to int64) judge.Stored {
	if b := r.batchesOf(r.newest); len(b) > 0 && b[0].First <= from && b[len(b)-1].End >= to {
		return judge.Stored{Batches: b, End: b[len(b)-1].End}
	}
	return r.read()
}

func (r *replicaFiles) batchesOf(name string) []judge.Span {
	f, err := r.disk.Open(name)
	if err != nil {
		return nil
	}
	defer f.Close()
	size, err := f.Size()
	r.m.s.check(r.m, err)
	var header [protocol.BatchHeaderLen]byte
	b := protocol.Batch(header[:])
	readAt := func(at int64) bool {
		n, _ := f.ReadAt(header[:], at) // a short read says enough
		return n == len(header) && b.Magic() == protocol.Magic2 && b.Size() >= len(header) && at+int64(b.Size()) <= size
	}
	known, at := r.headers[name], int64(0)
	if known != nil && readAt(known.lastAt) && header == known.last {
		at = known.lastAt + int64(b.Size())
	} else {
		known = &segmentHeaders{}
		r.headers[name] = known
	}
	for ; readAt(at); at += int64(b.Size()) {
		known.batches, known.places = append(known.batches, spanOf(b)), append(known.places, batchPlace{at, b.Size(), b.IsTransactional()})
		known.last, known.lastAt = header, at
	}
	return known.batches
}

// batchesBetween reads the batches from one offset up to another: all of them, or those of transactions. It also tells whether
// the replica still has a batch for each offset.
func (r *replicaFiles) batchesBetween(from, to int64, all bool) (found []protocol.Batch, complete bool) {
	names := []string{r.newest}
	if b := r.batchesOf(r.newest); len(b) == 0 || b[0].First > from || b[len(b)-1].End < to {
		names = r.segments()
	}
	for before := int64(-1); from < to && from > before; { // the names of files in a roll or a swap say nothing of their order
		before = from
		for _, name := range names {
			spans := r.batchesOf(name)
			i, _ := slices.BinarySearchFunc(spans, from, func(b judge.Span, offset int64) int { return cmp.Compare(b.First, offset) })
			for ; i < len(spans) && spans[i].First == from && from < to; i++ {
				if p := r.headers[name].places[i]; all || p.transactional {
					found = append(found, r.readBatch(name, p))
				}
				from = spans[i].End
			}
		}
	}
	return found, from == to
}

func (r *replicaFiles) readBatch(name string, p batchPlace) protocol.Batch {
	f, err := r.disk.Open(name)
	r.m.s.check(r.m, err)
	defer f.Close()
	b := make([]byte, p.size)
	_, err = f.ReadAt(b, p.at)
	r.m.s.check(r.m, err)
	return b
}

func spanOf(b protocol.Batch) judge.Span {
	return judge.Span{First: b.BaseOffset(), End: b.LastOffset() + 1, Epoch: b.LeaderEpoch()}
}

// end is the offset up to which the replica and the bucket hold records. A follower that begins again at its leader's local log
// start has no segment for a moment, and its leader may add it to the ISR just then.
func (r *replicaFiles) end() int64 {
	return max(r.read().End, r.h.inBucket)
}

// agreed is the offset up to which the replica and the bucket hold what was committed, at most limit.
func (r *replicaFiles) agreed(limit int64) int64 {
	return max(r.agreedOnDisk(limit), min(limit, r.h.End, r.h.inBucket))
}

func (r *replicaFiles) agreedOnDisk(limit int64) int64 {
	limit = min(limit, r.h.End)
	if _, torn := r.m.torn[r.h]; limit == 0 || !torn && r.h.Agreed(r.readRange(limit-1, limit), limit) == limit {
		return limit
	}
	return r.h.Agreed(r.read(), limit)
}

// wholeBatches reads the batches themselves, in each file up to the first that is damaged.
func (r *replicaFiles) wholeBatches() (all []protocol.Batch) {
	for _, name := range r.segments() {
		for b := range protocol.Batches(r.m.readFile(name)) {
			if !b.ValidCRC() {
				break
			}
			all = append(all, b)
		}
	}
	slices.SortStableFunc(all, func(a, b protocol.Batch) int { return cmp.Compare(a.BaseOffset(), b.BaseOffset()) })
	return all
}
