package census

import (
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/family"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/storage"
)

// AdmitsGroup implements group.Gate.
func (c *Census) AdmitsGroup(id string) bool {
	if c.Report().closed(Groups, id) {
		return false
	}
	c.grow(groupWeight + offsetTableWeight)
	return true
}

// NoteOffset implements group.Gate.
func (c *Census) NoteOffset() { c.grow(offsetWeight) }

// AdmitsTransactionalID implements txn.Gate.
func (c *Census) AdmitsTransactionalID(id string, size int) bool {
	if c.Report().closed(TransactionalIDs, id) {
		return false
	}
	c.grow(weightOfTransactionalID(size))
	return true
}

// AdmitsProducer implements storage.ProducerGate.
func (c *Census) AdmitsProducer(tp storage.TopicPartition) bool {
	if metadata.IsInternal(tp.Topic) {
		return true
	}
	return !c.Report().closed(Producers, tp.Topic) && !c.closedAtFollower(tp)
}

// NoteProducers implements storage.ProducerGate.
func (c *Census) NoteProducers(added int) { c.grow(int64(added) * producerWeight) }

// announcement lists the stems of the topics for whose new producers a broker has no memory.
type announcement struct {
	Broker int32    `json:"Broker"`
	Stems  []string `json:"Stems"`
	// at is when this broker sent or received the announcement.
	at time.Time
}

var announceCall = rpc.Define[announcement, struct{}]("closedProducers")

const (
	// An announcement is repeated at each tick, for brokers that have restarted. It expires if its broker is gone.
	repeatAfter      = 5 * time.Second
	announcementLife = 35 * time.Second
	announceTimeout  = time.Second
)

// announce returns the last announcement that was sent. A broker that has never closed a family sends nothing.
func (c *Census) announce(ctx context.Context, r *Report, last announcement) announcement {
	next := announcement{Broker: c.o.NodeID, at: time.Now()}
	for _, f := range r.Large {
		if f.Closed && f.Kind == Producers {
			next.Stems = append(next.Stems, f.Stem)
		}
	}
	repeats := len(next.Stems) > 0 && time.Since(last.at) >= repeatAfter
	if slices.Equal(next.Stems, last.Stems) && !repeats {
		return last
	}
	requests := map[int32]announcement{}
	for broker := range service.RunningBrokers(c.o.Image()) {
		requests[broker] = next
	}
	delete(requests, c.o.NodeID)
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	if _, err := announceCall.AskEach(ctx, c.o.Calls, requests); err != nil {
		c.o.Log.Debug().Err(err).Msg("cannot tell all brokers which topics take no new producers")
	}
	return next
}

func (c *Census) receive(_ context.Context, a announcement) struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	a.at = time.Now()
	c.others[a.Broker] = a
	return struct{}{}
}

func (c *Census) closedAtFollower(tp storage.TopicPartition) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for broker, a := range c.others {
		if time.Since(a.at) > announcementLife {
			delete(c.others, broker)
		} else if slices.Contains(a.Stems, family.Stem(tp.Topic)) && hasReplica(c.o.Image(), tp, broker) {
			return true
		}
	}
	return false
}

func hasReplica(img *metadata.Image, tp storage.TopicPartition, broker int32) bool {
	return img.HasPartition(tp.Topic, tp.Partition) && slices.Contains(img.Topic(tp.Topic).Partitions[tp.Partition].Replicas, broker)
}
