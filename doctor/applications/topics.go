package applications

import (
	"context"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/coordinator/group"
	"github.com/gregor-broker/gregor/internal/clients"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metrics"
)

// brokerTopics is what one broker knows about the use of topics.
type brokerTopics struct {
	Uses     map[string]clients.TopicUse `json:"Uses"`
	UptimeMs int64                       `json:"UptimeMs"`
}

var topicsCall = rpc.Define[struct{}, brokerTopics]("topicUses")

// Topics reports on the topics that a user may describe, except those that the brokers use themselves. The use by every principal counts.
func (s *Service) Topics(ctx context.Context, who auth.Requester) *clients.TopicReport {
	parts, missing := askBrokers(ctx, s, topicsCall, struct{}{})
	report := &clients.TopicReport{Topics: []clients.TopicUse{}, Missing: missing, ObservedMs: s.Now().Sub(s.Started).Milliseconds()}
	for _, part := range parts {
		report.ObservedMs = min(report.ObservedMs, part.UptimeMs)
	}
	for _, t := range s.Image().Topics() {
		if t.Internal || t.Name == access.SchemasTopic || !s.MayDescribe(who, metadata.ACLTopic, t.Name) {
			continue
		}
		sum := clients.TopicUse{Topic: t.Name, ObservedMs: report.ObservedMs}
		for _, part := range parts {
			use := part.Uses[t.Name]
			sum.WrittenMs = clients.Younger(sum.WrittenMs, use.WrittenMs)
			sum.CommittedMs = clients.Younger(sum.CommittedMs, use.CommittedMs)
			sum.ReadMs = clients.Younger(sum.ReadMs, use.ReadMs)
			sum.ObservedMs = min(sum.ObservedMs, use.ObservedMs)
		}
		report.Topics = append(report.Topics, sum)
	}
	return report
}

// topicsHere adds what outlives a restart to the table's observations: the logs and the committed offsets.
func (s *Service) topicsHere(ctx context.Context, _ struct{}) (brokerTopics, error) {
	now, uses := s.Now(), s.Table.Topics()
	silentShards := len(s.Groups.Partitions())
	metrics.AskShards(s.Groups, (*group.Shard).LastCommits, func(commits map[string]int64) {
		silentShards--
		for topic, timestamp := range commits {
			use := uses[topic]
			use.CommittedMs = clients.Younger(use.CommittedMs, new(max(0, now.UnixMilli()-timestamp)))
			uses[topic] = use
		}
	})
	if silentShards > 0 {
		return brokerTopics{}, kerr.CoordinatorLoadInProgress
	}
	done := make(chan error, 1)
	go func() { done <- s.addLastRecords(uses) }() // reads time indexes, and a disk may hang
	select {
	case err := <-done:
		return brokerTopics{uses, now.Sub(s.Started).Milliseconds()}, err
	case <-ctx.Done():
		return brokerTopics{}, ctx.Err()
	}
}

func (s *Service) addLastRecords(uses map[string]clients.TopicUse) error {
	for _, log := range s.Logs.Logs() {
		age, hasRecords := log.AgeOfEndMs(s.Now(), 0)
		if age == math.MaxInt64 {
			return kerr.KafkaStorageError
		}
		if topic := log.TopicPartition().Topic; hasRecords {
			use := uses[topic]
			use.WrittenMs = clients.Younger(use.WrittenMs, new(max(0, age)))
			uses[topic] = use
		}
	}
	return nil
}
