package storage

import (
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/validate"
)

// Checked holds records that passed Log.Check.
type Checked struct {
	records []byte
	cfg     *LogConfig
	opts    AppendOptions
}

// Len is the size of the records as they will be written.
func (c *Checked) Len() int { return len(c.records) }

// Check validates records, one batch for a client. It holds no lock for that, because its time grows with
// their size. Errors wrap a *kerr.Error: see the table in package validate. InvalidRecordError names single
// records.
func (l *Log) Check(records []byte, opts AppendOptions) (Checked, error) {
	if opts.Now.IsZero() {
		opts.Now = l.now()
	}
	cfg := l.cfg.Load()
	check := validate.Options{FromClient: opts.Origin == Client, Version: opts.Version, Now: opts.Now, Inspector: opts.Inspector}
	checked, err := validate.Produced(records, &l.tp, cfg, &check, l.inflater)
	if err != nil && opts.Inspector != nil && l.isStored(records, opts.Inspector) {
		check.Inspector = nil
		checked, err = validate.Produced(records, &l.tp, cfg, &check, l.inflater)
	}
	opts.found = check.Found
	return Checked{checked, cfg, opts}, err
}

// CheckCost estimates how long Check takes, as the number of uncompressed bytes that take as long.
func (l *Log) CheckCost(records []byte) int { return validate.Cost(records, l.cfg.Load()) }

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
		stored = l.usable() == nil && l.producers.FindDuplicate(b) != nil
	})
	return stored
}
