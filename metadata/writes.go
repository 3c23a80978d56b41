package metadata

import "time"

// Writes to the metadata are numbered, so that a node notices a store that has gone back in time,
// as after a restore of etcd. Revisions cannot show that: etcd's restore may raise them, and so
// does every other user of a shared etcd.

// DecreeCountKey is the key that counts fenced writes.
const DecreeCountKey = "decree_count"

type fencedWriteCountRecord struct {
	V     int   `json:"v"`
	Count int64 `json:"count"`
}

func (r fencedWriteCountRecord) version() int { return r.V }

type fencedWriteCountState struct {
	count, revision int64
}

func putFencedWriteCount(count int64) Op {
	return Op{Kind: OpPut, Key: DecreeCountKey, Value: encode(fencedWriteCountRecord{V: 1, Count: count})}
}

// DecreeCount is the number of the last Decree, 0 if no controller has numbered one yet.
func (i *Image) DecreeCount() int64 { return i.fencedWrites.count }

// WriteNumber grows with each Decree and with each block of producer ids, which brokers take
// without the controller. A store with a lower number than one that a node has seen has lost writes.
func (i *Image) WriteNumber() int64 { return i.fencedWrites.count + i.producer.next/ProducerIDBlock }

// ChangedAt is the last revision at which one of the cluster's keys is known to have changed.
// Nodes tell each other this revision, not Revision: in a shared etcd the revision of a listing may
// be another application's, which the watch of another node never reaches.
func (i *Image) ChangedAt() int64 { return i.changedAt }

// ContinueWriteNumbers is the write that numbers the fenced writes of a restored or imported cluster
// above those of its predecessors. It counts microseconds, because no cluster writes faster.
func ContinueWriteNumbers(last int64, now time.Time) Op {
	return putFencedWriteCount(max(last+restoreMargin, now.UnixMicro()))
}

// RaiseWriteNumber is the transaction that lifts the write number above the number that a node has
// on its disks, while the restore is pending. img must have DecreeCountKey.
func (r Restore) RaiseWriteNumber(img *Image, stamped int64) Txn {
	return Txn{
		If:   []Compare{r.Guard(), {Key: DecreeCountKey, Revision: img.fencedWrites.revision}},
		Then: []Op{putFencedWriteCount(stamped + 1)},
	}
}
