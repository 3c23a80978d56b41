package storage

import "github.com/gregor-broker/gregor/protocol"

// Inspector checks the contents of a client's records for a higher layer.
type Inspector interface {
	// Inspect gets the decompressed records of a well-formed batch, and must not keep them. Its error rejects the batch.
	// Inspect may let other work go first, but must not wait for the network.
	Inspect(records []byte, count int32, baseTimestamp int64) error
	// Idle calls wait, which may block on another inspection or on a disk. The inspector must let other work run meanwhile.
	Idle(wait func())
}

// inspected is checkRecords for a batch with an Inspector. It decompresses the batch once, as a whole.
func (w *recordWalk) inspected(b protocol.Batch, target protocol.Codec, opts *checkOptions, in *inflater) ([]byte, error) {
	if b.Codec() != protocol.None {
		in.beginInspection(opts.Inspector.Idle)
		defer in.endInspection()
	}
	payload, err := in.payload(b, in.produced)
	if err != nil {
		return nil, errPayload(err, in.produced)
	}
	defer in.done(&payload)

	r := protocol.OpenUnpacked(payload.plain, b.Count())
	defer r.Close()
	if err := w.run(b, r); err != nil {
		return nil, err
	}
	if err := opts.Inspector.Inspect(payload.plain, b.Count(), b.BaseTimestamp()); err != nil {
		return nil, err
	}
	if w.gaps || target != b.Codec() {
		return rebuild(b, &payload, w.cfg, target, w.nowMs)
	}
	return finish(b, w.cfg, opts, w.maxTimestamp), nil
}

// isStored reports whether a batch is the retry of a batch in the log. An inspector that has become stricter must not reject such a batch:
// KafkaJS would give its sequence number to the next batch, which the log would then acknowledge as a duplicate and drop.
func (l *Log) isStored(records []byte, inspector Inspector) (stored bool) {
	b, _, err := protocol.NextBatch(records)
	if err != nil || b.ProducerID() < 0 {
		return false
	}
	inspector.Idle(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		stored = l.usable() == nil && l.producers.findDuplicate(b) != nil
	})
	return stored
}
