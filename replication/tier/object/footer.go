package object

import (
	"sort"

	"github.com/gregor-broker/gregor/storage"
)

const (
	// MaxBytes is the most that an object has of record batches, unless it has a single batch.
	MaxBytes = 64 << 20
	// ChunkBytes is the most that a chunk has, unless it has a single batch.
	ChunkBytes = 1 << 20
	// GroupSize is how many objects a footer lists one by one.
	GroupSize = 512
)

// Footer describes one object, and lists the series up to that object. A Footer that was built or parsed must not be changed.
type Footer struct {
	// The object has the offsets from Start to End, exclusive. Start is the End of the previous object. The first batch may begin
	// before Start, where DeleteRecords has put the log start into a batch, or after Start, where the log has a gap.
	Start, End int64
	// Chunks is not empty.
	Chunks []Chunk
	// Aborted has the aborted transactions that overlap the object, wherever their markers are.
	Aborted []Aborted
	// Epochs says where the leader epochs of the object begin, in ascending order. The first entry is for the offset before Start,
	// if the log knew its epoch.
	Epochs []storage.EpochStart
	// Groups has one entry for each earlier group of objects, and Objects one for each object since. Both are in the order of
	// their offsets, and the last of Objects is this object. Objects that had expired when this one was written are left out.
	Groups, Objects []Entry
}

// Chunk is a run of whole batches in an object.
type Chunk struct {
	// Offset is the base offset of the first batch, and End the offset after the last batch.
	Offset, End int64
	Position    int64
	Bytes       int32
	// CRC is the CRC-32C of all bytes, including the offsets and leader epochs that the CRC of a batch leaves out.
	CRC uint32
	// FirstTimestamp is the greatest timestamp of the first batch, and MaxTimestamp the greatest timestamp of all batches.
	FirstTimestamp, MaxTimestamp int64
}

// Aborted is an aborted transaction. LastOffset is the offset of its marker.
type Aborted struct {
	ProducerID, FirstOffset, LastOffset int64
}

// Entry describes an object, or a group of objects. The Ref of a group is its last object, whose footer lists the group.
type Entry struct {
	Ref
	// The offsets are from Start to Name.End, exclusive.
	Start int64
	// AllBytes counts the record batches of the object, or of all objects of the group.
	AllBytes     int64
	MaxTimestamp int64
	// Age is the later of MaxTimestamp and the arrival of the records, in ms. Retention goes by it, so that a wrong timestamp in the
	// header of a batch deletes nothing early.
	Age int64
	// LastEpoch is the leader epoch of the last record, or -1.
	LastEpoch int32
}

// Self returns the entry of the footer's own object.
func (f *Footer) Self() Entry { return f.Objects[len(f.Objects)-1] }

// ChunkAt returns the index of the first chunk that ends above offset, or len(Chunks) if there is none.
func (f *Footer) ChunkAt(offset int64) int {
	return sort.Search(len(f.Chunks), func(i int) bool { return f.Chunks[i].End > offset })
}

// ChunksOf returns the chunks that have the offsets of an item from an offset on. A repair has replaced the object's chunks after them.
func (f *Footer) ChunksOf(item Item, from int64) []Chunk {
	chunks := f.Chunks[f.ChunkAt(max(from, item.Start)):]
	return chunks[:sort.Search(len(chunks), func(i int) bool { return chunks[i].Offset >= item.End })]
}

// AbortedIn returns the aborted transactions that overlap the offsets from `from` to upTo, exclusive, as a Fetch response has them.
func (f *Footer) AbortedIn(from, upTo int64) (aborted []storage.AbortedTxn) {
	for _, a := range f.Aborted {
		if a.LastOffset >= from && a.FirstOffset < upTo {
			aborted = append(aborted, storage.AbortedTxn{ProducerID: a.ProducerID, FirstOffset: a.FirstOffset})
		}
	}
	return aborted
}

// EpochAt returns the leader epoch of the record at an offset of the object, or -1 if it is not known.
func (f *Footer) EpochAt(offset int64) int32 {
	if i := sort.Search(len(f.Epochs), func(i int) bool { return f.Epochs[i].StartOffset > offset }); i > 0 {
		return f.Epochs[i-1].Epoch
	}
	return -1
}
