package validate

import (
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/inflate"
)

// Inspector checks the contents of a client's records for a higher layer.
type Inspector interface {
	// Inspect gets the decompressed records of a well-formed batch, and must not keep them. Its error rejects the batch.
	// Inspect may let other work go first, but must not wait for the network.
	Inspect(records []byte, count int32, baseTimestamp int64) error
	// Idle calls wait, which may block on another inspection or on a disk. The inspector must let other work run meanwhile.
	Idle(wait func())
}

// inspected is checkRecords for a batch with an Inspector. It decompresses the batch once, as a whole.
func (w *recordWalk) inspected(b protocol.Batch, target protocol.Codec, opts *Options, in *inflate.Inflater) ([]byte, error) {
	if b.Codec() != protocol.None {
		in.BeginInspection(opts.Inspector.Idle)
		defer in.EndInspection()
	}
	payload, err := in.Decompress(b, in.ProducedLimit)
	if err != nil {
		return nil, errPayload(err, in.ProducedLimit)
	}
	defer in.Done(&payload)

	r := protocol.OpenUnpacked(payload.Plain, b.Count())
	defer r.Close()
	if err := w.run(b, r); err != nil {
		return nil, err
	}
	if err := opts.Inspector.Inspect(payload.Plain, b.Count(), b.BaseTimestamp()); err != nil {
		return nil, err
	}
	if w.gaps || target != b.Codec() {
		return rebuild(b, &payload, w.cfg, target, w.nowMs)
	}
	return finish(b, w.cfg, opts, w.maxTimestamp), nil
}
