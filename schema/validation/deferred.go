package validation

import (
	"bytes"
	"context"
	"strings"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/background"
)

// deferredTimeout outlasts the election of another leader for the registry.
const deferredTimeout = 30 * time.Second

// copiedBatch is the decompressed records of a batch that is accepted before its verdict.
type copiedBatch struct {
	records []byte
	count   int32
}

// weightOf includes the goroutine that waits for the registry.
func weightOf(records []byte) int { return len(records) + 8<<10 }

// deferredMemory bounds the copied batches. One topic may take half of the limit.
type deferredMemory struct {
	limit int

	mu      sync.Mutex
	total   int
	byTopic map[string]int
}

func (m *deferredMemory) take(topic string, bytes int) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.total+bytes > m.limit || m.byTopic[topic]+bytes > m.limit/2 {
		return false
	}
	m.total += bytes
	m.byTopic[topic] += bytes
	return true
}

func (m *deferredMemory) release(topic string, bytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.total -= bytes
	m.byTopic[topic] -= bytes
	if m.byTopic[topic] == 0 {
		delete(m.byTopic, topic)
	}
}

// keepCopy copies the batch if there is memory for it. Otherwise the records without a verdict remain in doubt.
func (in *inspection) keepCopy(records []byte, count int32) {
	if in.deferred.take(in.batch.Sender.Topic, weightOf(records)) {
		in.copied = &copiedBatch{bytes.Clone(records), count}
	}
}

func (in *inspection) dropCopy() {
	if in.copied != nil {
		in.deferred.release(in.batch.Sender.Topic, weightOf(in.copied.records))
		in.copied = nil
	}
}

// judgeLater detaches the inspection from its request.
func (in *inspection) judgeLater() {
	in.batch.Sender.Client = strings.Clone(in.batch.Sender.Client)
	in.batch.Job = &background.Job{Cost: len(in.copied.records)}
	in.tasks.start(func(ctx context.Context) {
		defer in.release()
		ctx, cancel := context.WithTimeout(ctx, deferredTimeout)
		defer cancel()
		for in.needsRegistry() && in.awaitRegistry(ctx) == nil {
			in.batch.Job.Step()
			in.walk(in.copied.records, in.copied.count)
			in.batch.Job.End()
		}
		in.countFindings()
	})
}
