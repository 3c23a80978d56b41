package handler

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// ProducedBatch describes a batch for a topic with schema validation.
type ProducedBatch struct {
	Settings *config.SchemaValidation
	// Sender has the topic and the client, and no kind. Its strings may alias the request.
	Sender incident.Incident
	Client access.Client
	// Job is the request's turn of bulk work. Job and Backlog may be used only inside the methods of storage.Inspector.
	Job     *background.Job
	Backlog *Backlog
}

// Inspection is the schema validation of one batch. Inspect may be called several times, and the last call counts.
type Inspection interface {
	storage.Inspector
	// Await waits for what Inspect lacked when it returned ErrNeedsRegistry.
	Await(ctx context.Context) error
	// Rejected reports whether Inspect has failed because of invalid records.
	Rejected() bool
	// End must be the last call. With isFinal it counts the verdicts, because no other inspection counts the same batch.
	End(isFinal bool)
}

// ErrNeedsRegistry says that an Inspection lacks a response of the schema registry. All clients retry after its error code.
var ErrNeedsRegistry error = &storage.InvalidRecordError{
	Err: kerr.NotEnoughReplicas, Message: "The records cannot be validated yet, because the schema registry (topic _schemas) has not responded",
}

// RegistryTimeout bounds how long a Produce request waits for the schema registry, because the connection's other topics wait too.
const RegistryTimeout = time.Second

// validationCost is added to storage.Log.CheckCost. It need not be exact, because an inspection that takes long asks for a turn itself.
func validationCost(s *config.SchemaValidation, checkCost int) int {
	const timesCheckCost = 4
	readsPayload := func(l config.ValidationLevel) bool { return l == config.ValidateRecord || l == config.ValidateJSON }
	if s == nil || !readsPayload(s.Key) && !readsPayload(s.Value) {
		return 0
	}
	return timesCheckCost * checkCost
}

// inspectorFor returns nil for a batch without schema validation.
func (c *produceCall) inspectorFor(b *Broker, r *Request, w *partitionPlan) storage.Inspector {
	if w.inspection != nil {
		return w.inspection
	}
	settings := w.p.SchemaValidation()
	if settings == nil || b.Inspect == nil || c.isDeadLetterWrite(b, r, w.p.Topic()) {
		return nil
	}
	sender := r.incident("")
	sender.Topic = w.p.Topic()
	w.inspection = b.Inspect(ProducedBatch{Settings: settings, Sender: sender, Client: r.Conn.client(), Job: &c.job, Backlog: &r.Conn.Backlog})
	return w.inspection
}

// isDeadLetterWrite reports whether another broker writes what a share group could not process. Such records are often invalid.
func (c *produceCall) isDeadLetterWrite(b *Broker, r *Request, topic string) bool {
	if c.fromPreviousLeader || !b.FromNode(r.Conn, r.Header.ClientID) {
		return false
	}
	t := b.Cluster.Image().Topic(topic)
	return t != nil && text.IsTrue(t.Configs["errors.deadletterqueue.group.enable"])
}

// awaitRegistry repeats an append that needed the registry. It holds neither a turn of bulk work nor decompressed records meanwhile.
func (c *produceCall) awaitRegistry(b *Broker, r *Request, w *partitionPlan, opts replication.AppendOptions) {
	for errors.Is(w.err, ErrNeedsRegistry) {
		if c.needsRegistrySince.IsZero() {
			c.needsRegistrySince = time.Now()
		}
		ctx, cancel := context.WithDeadline(r.Ctx, c.needsRegistrySince.Add(RegistryTimeout))
		r.Pause()
		err := w.inspection.Await(ctx)
		r.Resume()
		cancel()
		if err != nil {
			return
		}
		c.checkAndWrite(b, r, w, opts)
	}
}

func (c *produceCall) endInspection(w *partitionPlan) {
	if w.inspection == nil {
		return
	}
	w.failsValidation = errors.Is(w.err, kerr.InvalidRecord) && w.inspection.Rejected()
	// If a forwarded batch fails, the previous leader makes the producer send the batch here.
	w.inspection.End(w.err == nil && !w.isDuplicate || w.failsValidation && !c.fromPreviousLeader)
	w.inspection = nil
}

// countedByValidation reports whether schema validation has counted an incident already, with the number of records and the reason.
func (c *produceCall) countedByValidation(in incident.Incident) bool {
	return in.Request == "Produce" && in.Kind == kerr.InvalidRecord.Message &&
		slices.ContainsFunc(c.plan, func(w partitionPlan) bool { return w.failsValidation && w.p.Topic() == in.Topic })
}
