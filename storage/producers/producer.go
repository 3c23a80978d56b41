package producers

// Description is what a log knows of an idempotent or transactional producer, as DescribeProducers shows it.
type Description struct {
	ProducerID       int64
	ProducerEpoch    int16
	LastSequence     int32 // -1 if unknown
	LastTimestamp    int64
	CoordinatorEpoch int32 // -1 if there was no marker yet
	TxnStartOffset   int64 // -1 if no transaction is open
	LastOffset       int64 // -1 if unknown
}

// RememberedBatches is how many batches of a producer are known for finding duplicates: as many as an idempotent producer
// may have in flight.
const RememberedBatches = 5

const noEpoch = -1

// Batch is what is remembered of a batch.
type Batch struct {
	lastSeq     int32
	offsetDelta int32 // last offset - first offset
	LastOffset  int64
	Timestamp   int64
}

func (b *Batch) FirstOffset() int64 { return b.LastOffset - int64(b.offsetDelta) }

func (b *Batch) firstSeq() int32 {
	first := int64(b.lastSeq) - int64(b.offsetDelta)
	if first < 0 { // the batch wrapped: sequences go from 2^31-1 to 0
		first += 1 << 31
	}
	return int32(first)
}

// producer is the state of one producer id in one log. An application that creates a producer for each record leaves millions of
// these behind, so the struct has only the 48 bytes that such a producer needs.
type producer struct {
	epoch       int16
	batchesUsed int8
	coordEpoch  int32 // of the last marker; -1 if there was none
	heard       int64 // producers.clock at the last batch or marker; 0: not since the start
	newest      Batch
	// more is nil until the producer writes a second batch or a transaction.
	more *producerExtension
}

type producerExtension struct {
	timestamp int64
	txnFirst  int64
	older     [RememberedBatches - 1]Batch // oldest first
}

func newProducer() *producer {
	return &producer{epoch: noEpoch, coordEpoch: -1, newest: Batch{Timestamp: -1}}
}

func (p *producer) extended() *producerExtension {
	if p.more == nil {
		p.more = &producerExtension{timestamp: p.newest.Timestamp, txnFirst: -1}
	}
	return p.more
}

// timestamp is that of the last batch or marker.
func (p *producer) timestamp() int64 {
	if p.more == nil {
		return p.newest.Timestamp
	}
	return p.more.timestamp
}

// txnFirst is the first offset of the open transaction, or -1.
func (p *producer) txnFirst() int64 {
	if p.more == nil {
		return -1
	}
	return p.more.txnFirst
}

func (p *producer) setTxnFirst(offset int64) {
	if offset != p.txnFirst() {
		p.extended().txnFirst = offset
	}
}

// batch returns a remembered batch. The oldest is number 0.
func (p *producer) batch(i int8) *Batch {
	if i == p.batchesUsed-1 {
		return &p.newest
	}
	return &p.more.older[i]
}

func (p *producer) last() *Batch {
	if p.batchesUsed == 0 {
		return nil
	}
	return &p.newest
}

// lastSeq is the sequence of the last record, or -1.
func (p *producer) lastSeq() int32 {
	if b := p.last(); b != nil {
		return b.lastSeq
	}
	return -1
}

func (p *producer) lastOffset() int64 {
	if b := p.last(); b != nil {
		return b.LastOffset
	}
	return -1
}

func (p *producer) state(id int64) Description {
	return Description{
		ProducerID: id, ProducerEpoch: p.epoch, LastSequence: p.lastSeq(), LastTimestamp: p.timestamp(),
		CoordinatorEpoch: p.coordEpoch, TxnStartOffset: p.txnFirst(), LastOffset: p.lastOffset(),
	}
}

func (p *producer) remember(b Batch) {
	if p.batchesUsed == RememberedBatches {
		copy(p.more.older[:], p.more.older[1:])
		p.batchesUsed--
	}
	if p.batchesUsed > 0 {
		p.extended().older[p.batchesUsed-1] = p.newest
	}
	p.newest = b
	p.batchesUsed++
	if p.more != nil {
		p.more.timestamp = b.Timestamp
	}
}

func (p *producer) bumpEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch, p.batchesUsed = epoch, 0
	}
}
