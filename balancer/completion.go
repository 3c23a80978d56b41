package balancer

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// Completion adds the replicas that a topic lacks because there were too few brokers when it was created. That is the case in every
// cluster that grows from one broker, and often where brokers start side by side with their clients. This file says how many replicas
// a partition should have. They are planned, throttled and cancelled like those of an operator's higher factor (factor.go).
//
// Internal topics are completed in every mode, by the settings of each partition's leader, which a separate controller's file lacks.
// Topics with metadata.Topic.DefaultFactor are completed unless the mode is off. A pinned partition is left alone.

const minISRKey = "min.insync.replicas"

// countLastingBrokers counts the brokers that take replicas and will probably stay, because a broker that left again would take
// min.insync.replicas along. A broker must have been up for as long as the cluster ran without it, at most for balancer.settle.ms.
// In a cluster that is still starting, that is a moment.
// next is when the count grows by the clock alone, or zero.
func countLastingBrokers(h *history, minUptime time.Duration, now time.Time) (lasting int, next time.Time) {
	for _, b := range h.img.Brokers() {
		since := h.broker(b.ID).since
		switch at := since.Add(min(since.Sub(h.began), minUptime)); {
		case !b.Active() || b.Cordoned:
		case at.After(now):
			next = earliest(next, at)
		default:
			lasting++
		}
	}
	return lasting, next
}

// factorOf returns the number of replicas that a partition should be raised to. It is 0, or no more than the partition has, if no
// replica is to be added.
func (p *permits) factorOf(img *metadata.Image, t *metadata.Topic, part *metadata.Partition) int {
	if raised := raisedTo(img, t.ID); raised > 0 || part.Pinned() {
		return raised
	}
	if isInternal(t) {
		return p.internalFactor(img, t, part)
	}
	if t.DefaultFactor && p.settings.mode != balance.ModeOff && presentFactor(part) < min(p.lasting, metadata.FullFactor) {
		return img.DefaultFactorAmong(p.lasting, t.Name)
	}
	return 0
}

func (p *permits) internalFactor(img *metadata.Image, t *metadata.Topic, part *metadata.Partition) int {
	s, known := img.InternalSettings(part.Leader)[t.Name]
	switch {
	case !known, s.Factor > p.lasting:
		return 0
	case s.Factor > 0:
		return s.Factor
	case img.IsShadow(t) && p.lasting < metadata.FullFactor: // its min.insync.replicas is the source's, and may need both of two replicas
		return 0
	}
	return img.DefaultFactorAmong(p.lasting, t.Name)
}

func isInternal(t *metadata.Topic) bool { return t.Internal || t.Name == metadata.SchemasTopic }

// completesInternalTopics says whether an internal topic lacks replicas that it can get now.
func (p *permits) completesInternalTopics(img *metadata.Image) bool {
	return slices.ContainsFunc(metadata.InternalTopics(), func(internal metadata.InternalTopic) bool {
		t := img.Topic(internal.Name)
		return t != nil && slices.ContainsFunc(t.Partitions, func(part *metadata.Partition) bool { return presentFactor(part) < p.factorOf(img, t, part) })
	})
}

// fitMinISRs keeps the min.insync.replicas of the internal topics in step with their replicas. It returns when to try again, or zero.
func (b *Balancer) fitMinISRs(ctx context.Context) (due time.Time) {
	if !b.isController(b.history.img) {
		return time.Time{}
	}
	for _, internal := range metadata.InternalTopics() {
		t := b.history.img.Topic(internal.Name)
		if t == nil || internal.MinISRKey == "" && t.Name != metadata.SchemasTopic || b.history.img.IsShadow(t) {
			continue
		}
		op, needed := b.permits.minISRChange(b.history.img, t)
		if !needed {
			continue
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		r := b.Cluster.AlterConfigs(ctx, []metadata.ConfigAlteration{{
			Resource: metadata.ConfigResource{Type: metadata.ConfigTopic, Name: t.Name}, Ops: []metadata.ConfigOp{op},
		}}, false)[0]
		cancel()
		if r.Err != nil {
			b.Log.Warn().Err(r.Err).Str("topic", t.Name).Str("why", r.Message).Msg("cannot fit min.insync.replicas of an internal topic to its replicas")
			due = time.Now().Add(idleInterval)
			continue
		}
		b.Log.Info().Str("topic", t.Name).Msg("fitted min.insync.replicas of an internal topic to its replicas")
	}
	return due
}

// minISRChange follows metadata.InternalSettings.OwnMinISR. The default goes as soon as a second replica is being added or a drain is
// about to drop the third, and returns only when each partition has one replica to spare. Any other value of the topic is an operator's,
// and stays. The minimum of metadata.SchemasTopic is raised by its leader.
func (p *permits) minISRChange(img *metadata.Image, t *metadata.Topic) (_ metadata.ConfigOp, needed bool) {
	shrinks := p.shrinksBelowThree(img, t)
	if t.Name == metadata.SchemasTopic {
		return metadata.ConfigOp{Key: minISRKey, Value: new("1")}, shrinks && hasMinISRForThree(img, t)
	}
	s, known := img.InternalSettings(t.Partitions[0].Leader)[t.Name]
	factor, inSync := 0, len(t.Partitions[0].ISR)
	for _, part := range t.Partitions {
		factor, inSync = max(factor, targetFactor(part)), min(inSync, len(without(part.ISR, part.Removing)))
	}
	if shrinks {
		factor = metadata.FullFactor - 1 // a single replica needs no minimum of its own either
	}
	wanted := s.OwnMinISR(factor)
	if own, has := text.IntValue(t.Configs[minISRKey]); has {
		return metadata.ConfigOp{Key: minISRKey, Kind: metadata.ConfigDelete}, known && wanted == 0 && own == metadata.InternalMinISR
	}
	return metadata.ConfigOp{Key: minISRKey, Value: new(strconv.Itoa(wanted))}, known && wanted > p.settings.minISR(t) && inSync > wanted
}
