package storage

// rememberedBatches is how many batches of a producer are known for finding duplicates: as many as an idempotent producer
// may have in flight.
const rememberedBatches = 5

const noEpoch = -1

// producerBatch is what is remembered of a batch.
type producerBatch struct {
	lastSeq     int32
	offsetDelta int32 // last offset - first offset
	lastOffset  int64
	timestamp   int64
}

func (b *producerBatch) firstOffset() int64 { return b.lastOffset - int64(b.offsetDelta) }

func (b *producerBatch) firstSeq() int32 {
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
	newest      producerBatch
	// more is nil until the producer writes a second batch or a transaction.
	more *producerExtension
}

type producerExtension struct {
	timestamp int64
	txnFirst  int64
	older     [rememberedBatches - 1]producerBatch // oldest first
}

func newProducer() *producer {
	return &producer{epoch: noEpoch, coordEpoch: -1, newest: producerBatch{timestamp: -1}}
}

func (p *producer) extended() *producerExtension {
	if p.more == nil {
		p.more = &producerExtension{timestamp: p.newest.timestamp, txnFirst: -1}
	}
	return p.more
}

// timestamp is that of the last batch or marker.
func (p *producer) timestamp() int64 {
	if p.more == nil {
		return p.newest.timestamp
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
func (p *producer) batch(i int8) *producerBatch {
	if i == p.batchesUsed-1 {
		return &p.newest
	}
	return &p.more.older[i]
}

func (p *producer) last() *producerBatch {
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
		return b.lastOffset
	}
	return -1
}

func (p *producer) state(id int64) ProducerState {
	return ProducerState{
		ProducerID: id, ProducerEpoch: p.epoch, LastSequence: p.lastSeq(), LastTimestamp: p.timestamp(),
		CoordinatorEpoch: p.coordEpoch, TxnStartOffset: p.txnFirst(), LastOffset: p.lastOffset(),
	}
}

func (p *producer) remember(b producerBatch) {
	if p.batchesUsed == rememberedBatches {
		copy(p.more.older[:], p.more.older[1:])
		p.batchesUsed--
	}
	if p.batchesUsed > 0 {
		p.extended().older[p.batchesUsed-1] = p.newest
	}
	p.newest = b
	p.batchesUsed++
	if p.more != nil {
		p.more.timestamp = b.timestamp
	}
}

func (p *producer) bumpEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch, p.batchesUsed = epoch, 0
	}
}
