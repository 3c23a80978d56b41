package object

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// Builder makes the footer of an object from its batches. It keeps none of their bytes: the caller sends the same batches to the
// bucket, followed by the encoded footer.
type Builder struct {
	footer Footer
	bytes  int64
}

// NewBuilder begins an object at an offset. previousEpoch is the leader epoch of the record before that offset, or -1.
func NewBuilder(start int64, previousEpoch int32) *Builder {
	b := &Builder{footer: Footer{Start: start, End: start}}
	if previousEpoch >= 0 {
		b.footer.Epochs = []storage.EpochStart{{Epoch: previousEpoch, StartOffset: start - 1}}
	}
	return b
}

// Bytes counts the batches so far.
func (b *Builder) Bytes() int64 { return b.bytes }

// End is the offset after the batches so far.
func (b *Builder) End() int64 { return b.footer.End }

// Add appends a batch. It rejects a batch with a wrong CRC or offset, so that damage on a disk does not spread to the bucket.
func (b *Builder) Add(batch protocol.Batch) error {
	f := &b.footer
	if batch.LastOffset() < max(f.End, batch.BaseOffset()) || b.bytes > 0 && batch.BaseOffset() < f.End || !batch.ValidCRC() {
		return fmt.Errorf("%w: the batch at offset %d has a wrong CRC or offset", kerr.CorruptMessage, f.End)
	}
	if b.bytes == 0 || int(f.Chunks[len(f.Chunks)-1].Bytes)+len(batch) > ChunkBytes {
		f.Chunks = append(f.Chunks, Chunk{Offset: batch.BaseOffset(), Position: b.bytes, FirstTimestamp: batch.MaxTimestamp(), MaxTimestamp: -1})
	}
	if epoch := batch.LeaderEpoch(); epoch > f.EpochAt(f.End) {
		f.Epochs = append(f.Epochs, storage.EpochStart{Epoch: epoch, StartOffset: max(batch.BaseOffset(), f.End)})
	}
	f.End = batch.LastOffset() + 1
	c := &f.Chunks[len(f.Chunks)-1]
	c.End, c.Bytes, c.CRC = f.End, c.Bytes+int32(len(batch)), crc32.Update(c.CRC, castagnoli, batch)
	c.MaxTimestamp = max(c.MaxTimestamp, batch.MaxTimestamp())
	b.bytes += int64(len(batch))
	return nil
}

// Place is what Finish needs to know besides the batches.
type Place struct {
	// Name is the name of the object. Finish sets its End.
	Name Name
	// Arrived is when the last batch reached the log, in ms.
	Arrived int64
	Aborted []Aborted
	// Previous is the footer of the object that ends where this object starts, or nil for the first object of a series. Only its
	// list is used.
	Previous *Footer
	// LogStart is the key's Start. The objects that end at or below it are not listed.
	LogStart int64
}

// Finish returns the footer, after at least one Add. The Builder must not be used afterwards.
func (b *Builder) Finish(p Place) (*Footer, error) {
	f := &b.footer
	f.Aborted = p.Aborted
	if p.Previous != nil {
		expired := func(e Entry) bool { return e.Name.End <= p.LogStart }
		f.Groups = slices.DeleteFunc(slices.Clone(p.Previous.Groups), expired)
		f.Objects = slices.DeleteFunc(slices.Clone(p.Previous.Objects), expired)
		if len(f.Objects) >= GroupSize {
			f.Groups, f.Objects = append(f.Groups, groupOf(f.Objects)), nil
		}
	}
	self := Entry{Ref: Ref{Name: p.Name, Bytes: b.bytes}, Start: f.Start, AllBytes: b.bytes, MaxTimestamp: -1, LastEpoch: f.EpochAt(f.End - 1)}
	self.Name.End = f.End
	for _, c := range f.Chunks {
		self.MaxTimestamp = max(self.MaxTimestamp, c.MaxTimestamp)
	}
	self.Age = max(self.MaxTimestamp, p.Arrived)
	f.Objects = append(f.Objects, self)
	size := f.header().footerBytes()
	if size > maxFooterBytes {
		return nil, fmt.Errorf("the footer of the object at offset %d would have %d bytes, and the limit is %d", f.Start, size, maxFooterBytes)
	}
	f.Objects[len(f.Objects)-1].FooterBytes = int32(size)
	return f, f.check()
}

func groupOf(objects []Entry) Entry {
	group := objects[len(objects)-1]
	group.Start, group.AllBytes = objects[0].Start, 0
	for _, e := range objects {
		group.AllBytes += e.AllBytes
		group.MaxTimestamp, group.Age = max(group.MaxTimestamp, e.MaxTimestamp), max(group.Age, e.Age)
	}
	return group
}
