package validation

import (
	"context"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/schemacheck"
	"github.com/gregor-broker/gregor/storage"
)

// mostRecordErrors bounds the records that a response names.
const mostRecordErrors = 100

// inspection implements handler.Inspection.
type inspection struct {
	*Service
	batch      handler.ProducedBatch
	key, value part
	// baseTimestamp is what the records' timestamp deltas count from.
	baseTimestamp int64
	// arrivedAfter is the number of the last request to the registry that began before the batch arrived.
	arrivedAfter uint64
	// isBackdated says that arrivedAfter accounts for the batch's time in the socket.
	isBackdated bool
	// acceptsOutdated says that the batch has had its chance to get newer snapshots.
	acceptsOutdated bool
	pinned          pinnedVersions
	// yield lets other work go first.
	yield func()

	// These fields belong to the latest walk over the records.
	budget   schemacheck.Budget
	findings findings
	// copied is nil unless the batch will be judged after its append.
	copied *copiedBatch
}

// part is the keys or the values of a batch.
type part struct {
	name, header string
	level        config.ValidationLevel
	subjects     *subjectList
	snapshot     *snapshot
	// needsSnapshot says that a verdict depends on a snapshot that is newer than the batch.
	needsSnapshot bool
	// isOutdated says that no verdict is given before the batch has tried to get a newer snapshot.
	isOutdated bool
	// lastVersion and lastParsed spare most records a lookup.
	lastVersion *schemacheck.Version
	lastParsed  *parsedVersion
}

// findings sums up the verdicts on a batch.
type findings struct {
	records [reasonCount]int
	// invalid has the first invalid records, and doubt the explanation of the first record in doubt.
	invalid []storage.RecordError
	doubt   string
}

func (f *findings) count(is func(reason) bool) (sum int) {
	for r, records := range f.records {
		if is(reason(r)) {
			sum += records
		}
	}
	return sum
}

// Inspect begins the validation of a batch.
func (s *Service) Inspect(batch handler.ProducedBatch) handler.Inspection {
	in := inspections.Get().(*inspection)
	in.Service, in.batch, in.arrivedAfter = s, batch, s.snapshots.requests.Load()
	in.key = in.newPart("key", decode.KeyHeader, batch.Settings.Key, batch.Settings.KeySubjects)
	in.value = in.newPart("value", decode.ValueHeader, batch.Settings.Value, batch.Settings.ValueSubjects)
	return in
}

// inspections are used again, because at the level id an allocation for each batch would be a large part of the cost.
var inspections = sync.Pool{New: func() any {
	in := &inspection{}
	in.yield = func() { in.batch.Job.Step() }
	return in
}}

func (in *inspection) release() {
	in.dropCopy()
	*in = inspection{yield: in.yield}
	inspections.Put(in)
}

func (in *inspection) newPart(name, header string, level config.ValidationLevel, subjects []string) part {
	p := part{name: name, header: header, level: level}
	if level == config.ValidateNone {
		return p
	}
	if len(subjects) == 0 {
		subjects = []string{in.ownSubject(&p)}
	}
	p.subjects = in.snapshots.use(subjects, in.o.SchemasTopicID())
	return p
}

func (in *inspection) ownSubject(p *part) string { return in.batch.Sender.Topic + "-" + p.name }

// parts iterates over the parts that the topic validates.
func (in *inspection) parts(yield func(*part) bool) {
	for _, p := range [...]*part{&in.key, &in.value} {
		if p.subjects != nil && !yield(p) {
			return
		}
	}
}

// Inspect implements storage.Inspector.
func (in *inspection) Inspect(records []byte, count int32, baseTimestamp int64) error {
	in.dropCopy()
	in.baseTimestamp = baseTimestamp
	in.walk(records, count)
	if in.batch.Settings.ReportOnly && in.needsRegistry() {
		if in.keepCopy(records, count); in.copied == nil && (in.key.isOutdated || in.value.isOutdated) {
			in.acceptsOutdated = true // An old verdict is better than none.
			in.walk(records, count)
		}
	}
	switch {
	case in.Rejected():
		message := fmt.Sprintf("Schema validation failed for %d of %d records. %s", in.findings.count(reason.isInvalid), count, in.findings.invalid[0].Message)
		return &storage.InvalidRecordError{Err: kerr.InvalidRecord, Records: in.findings.invalid, Message: message}
	case !in.needsRegistry(), in.batch.Settings.ReportOnly:
		return nil
	}
	return handler.ErrNeedsRegistry
}

func (in *inspection) needsRegistry() bool { return in.findings.records[awaitsRegistry] > 0 }

// Rejected implements handler.Inspection.
func (in *inspection) Rejected() bool {
	return !in.batch.Settings.ReportOnly && in.findings.invalid != nil
}

// Idle implements storage.Inspector.
func (in *inspection) Idle(wait func()) {
	in.batch.Job.End()
	wait()
	in.batch.Job.Step()
}

// walk judges each record, and requests from the registry what the verdicts lack.
func (in *inspection) walk(records []byte, count int32) {
	const recordCost = 4 * schemacheck.StepCost
	in.findings = findings{}
	in.budget = schemacheck.NewBudget(len(records), in.yield)
	for p := range in.parts {
		p.snapshot = p.subjects.current.Load()
		p.isOutdated = !in.acceptsOutdated && p.snapshot.isOutdated() && in.snapshots.silentFor() < handler.RegistryTimeout
	}
	reader := protocol.NewRecordReader(records, count)
	for index := range count {
		record, _ := reader.Skim() // storage has read all records before
		in.budget.Spend(recordCost)
		worst, worstPart := in.judge(&in.value, record.Value, in.value.headerOf(&reader)), &in.value
		if in.key.subjects != nil {
			if key := in.judgeKey(record.Key, in.key.headerOf(&reader), in.baseTimestamp+record.TimestampDelta); key.reason > worst.reason {
				worst, worstPart = key, &in.key
			}
		}
		in.findings.records[worst.reason]++
		if worst.reason != fits {
			in.keepExplanation(index, worstPart, worst)
		}
	}
	if in.needsRegistry() {
		// Even if only a validator is missing, because the requests for snapshots show whether the registry responds.
		for p := range in.parts {
			in.snapshots.refresh(p.subjects)
		}
	}
}

func (in *inspection) keepExplanation(index int32, p *part, v verdict) {
	f := &in.findings
	switch {
	case v.reason.isInvalid() && len(f.invalid) < mostRecordErrors:
		f.invalid = append(f.invalid, storage.RecordError{Index: index, Message: in.explain(p, v)})
	case v.reason.isDoubt() && f.doubt == "":
		f.doubt = in.explain(p, v)
	}
}

// Await implements handler.Inspection.
func (in *inspection) Await(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, handler.RegistryTimeout-in.snapshots.silentFor())
	defer cancel()
	signal(in.snapshots.awaited)
	return in.awaitRegistry(ctx)
}

// awaitNewer does not fail, because an outdated snapshot still serves while the registry is silent.
func (in *inspection) awaitNewer(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, handler.RegistryTimeout-in.snapshots.silentFor())
	defer cancel()
	for p := range in.parts {
		if p.isOutdated {
			in.acceptsOutdated = true
			_ = in.snapshots.await(ctx, p.subjects, p.snapshot.request)
		}
	}
}

func (in *inspection) awaitRegistry(ctx context.Context) error {
	in.awaitNewer(ctx)
	for p := range in.parts {
		if !p.needsSnapshot {
			continue
		}
		if err := in.snapshots.await(ctx, p.subjects, in.arrivedAfter); err != nil {
			return err
		}
	}
	return in.pinned.await(ctx)
}

// End implements handler.Inspection.
func (in *inspection) End(isFinal bool) {
	switch {
	case !isFinal:
		in.release()
	case in.copied != nil:
		in.judgeLater()
	default:
		in.countFindings()
		in.release()
	}
}
