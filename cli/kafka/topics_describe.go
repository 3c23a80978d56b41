package kafka

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// description is a topic as kafka-topics shows it.
type description struct {
	name       string
	id         [16]byte
	partitions []partition
	configs    []kmsg.DescribeConfigsResponseResourceConfig
}

type partition struct {
	id, leader    int32
	replicas, isr []int32
	// elr and last are replicas that may lead when none is in sync; known is false
	// where the broker does not say.
	elr, last []int32
	known     bool
	moving    *kmsg.ListPartitionReassignmentsResponseTopicPartition
}

// factor is the number of replicas that the partition is to have when nothing moves.
func (p *partition) factor() int {
	if p.moving != nil && slices.ContainsFunc(p.replicas, func(id int32) bool {
		return slices.Contains(p.moving.AddingReplicas, id) || slices.Contains(p.moving.RemovingReplicas, id)
	}) {
		return len(p.moving.Replicas) - len(p.moving.AddingReplicas)
	}
	return len(p.replicas)
}

func describeTopics(ctx context.Context, c *call, admin *cli.Admin) error {
	topics, err := c.described(ctx, admin)
	if err != nil {
		return err
	}
	limit, err := c.number("partition-size-limit-per-response", 32)
	if err != nil {
		return err
	}
	if len(topics) == 0 {
		return nil
	}
	found, err := describe(ctx, admin, topics, int32(limit))
	if err != nil {
		return err
	}
	live, err := admin.ListBrokers(ctx)
	if err != nil {
		return err
	}
	report := slices.IndexFunc(topicReports, c.has) >= 0
	for _, t := range found {
		own := slices.DeleteFunc(slices.Clone(t.configs), func(e requests.Setting) bool {
			return e.Source == kmsg.ConfigSourceDefaultConfig
		})
		if !report && (!c.has("topics-with-overrides") || len(own) > 0) {
			t.printTopic(c, own)
		}
		if c.has("topics-with-overrides") {
			continue
		}
		least := t.minISR()
		for _, p := range t.partitions {
			if !report ||
				c.has("under-replicated-partitions") && p.factor() > len(p.isr) ||
				c.has("unavailable-partitions") && !slices.Contains(live.NodeIDs(), p.leader) ||
				c.has("under-min-isr-partitions") && (p.leader < 0 || len(p.isr) < least) ||
				c.has("at-min-isr-partitions") && len(p.isr) == least {
				t.printPartition(c, &p)
			}
		}
	}
	return nil
}

// described are the topics that --topic-id or --topic mean.
func (c *call) described(ctx context.Context, admin *cli.Admin) ([]kadm.TopicDetail, error) {
	text, err := c.text("topic-id")
	if err != nil {
		return nil, err
	}
	var id kadm.TopicID
	if text != "" {
		raw, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(text, "="))
		if err != nil || len(raw) != len(id) {
			return nil, wrongArgument("Input string `%s` decoded as %d bytes, which is not equal to the expected 16 bytes of a base64-encoded UUID", text, len(raw))
		}
		copy(id[:], raw)
	}
	if id == (kadm.TopicID{}) {
		topics, err := c.topics(ctx, admin)
		if err == nil {
			err = c.mustExist(topics)
		}
		return topics, err
	}
	all, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	topics := slices.DeleteFunc(all.Sorted(), func(t kadm.TopicDetail) bool {
		return t.ID != id || c.has("exclude-internal") && internal(t.Topic)
	})
	if len(topics) == 0 && !c.has("if-exists") {
		return nil, wrongArgument("TopicId '%s' does not exist as expected", text)
	}
	return topics, nil
}

// describe asks all there is to know of topics.
func describe(ctx context.Context, admin *cli.Admin, topics []kadm.TopicDetail, limit int32) ([]*description, error) {
	var out []*description
	byName := map[string]*description{}
	moves := kmsg.NewPtrListPartitionReassignmentsRequest()
	moves.TimeoutMillis = 30_000
	for _, t := range topics {
		d := &description{name: t.Topic, id: t.ID}
		out, byName[t.Topic] = append(out, d), d
		move := kmsg.NewListPartitionReassignmentsRequestTopic()
		move.Topic = t.Topic
		for _, p := range t.Partitions.Sorted() {
			d.partitions = append(d.partitions, partition{id: p.Partition, leader: p.Leader, replicas: p.Replicas, isr: p.ISR})
			move.Partitions = append(move.Partitions, p.Partition)
		}
		moves.Topics = append(moves.Topics, move)
	}
	if err := eligible(ctx, admin, byName, limit); err != nil {
		return nil, err
	}
	described, err := sortedSettings(ctx, admin, requests.SettingsQuery{Kind: kmsg.ConfigResourceTypeTopic}, names(topics))
	if err != nil {
		return nil, err
	}
	for _, d := range out {
		d.configs = described[d.name].Value
	}
	moving, err := moves.RequestWith(ctx, admin)
	if err == nil {
		err = cli.Refusal(moving.ErrorCode, moving.ErrorMessage)
	}
	if err != nil {
		if errors.Is(err, kerr.ClusterAuthorizationFailed) || errors.Is(err, kerr.UnsupportedVersion) {
			return out, nil
		}
		return nil, err
	}
	for _, t := range moving.Topics {
		for _, m := range t.Partitions {
			if p := byName[t.Topic].partition(m.Partition); p != nil {
				p.moving = &m
			}
		}
	}
	return out, nil
}

func (d *description) partition(id int32) *partition {
	if d == nil {
		return nil
	}
	i := slices.IndexFunc(d.partitions, func(p partition) bool { return p.id == id })
	if i < 0 {
		return nil
	}
	return &d.partitions[i]
}

// eligible asks which replicas may lead without being in sync. Brokers before 3.7 do
// not know the question.
func eligible(ctx context.Context, admin *cli.Admin, topics map[string]*description, limit int32) error {
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	if req.ResponsePartitionLimit = 2000; limit > 0 {
		req.ResponsePartitionLimit = limit
	}
	for name := range topics {
		t := kmsg.NewDescribeTopicPartitionsRequestTopic()
		t.Topic = name
		req.Topics = append(req.Topics, t)
	}
	slices.SortFunc(req.Topics, func(a, b kmsg.DescribeTopicPartitionsRequestTopic) int { return strings.Compare(a.Topic, b.Topic) })
	for {
		resp, err := req.RequestWith(ctx, admin)
		if err != nil {
			if ctx.Err() != nil {
				return err
			}
			return nil
		}
		for _, t := range resp.Topics {
			if t.Topic == nil {
				continue
			}
			if err := cli.Refusal(t.ErrorCode, nil); err != nil {
				return err
			}
			for _, described := range t.Partitions {
				if p := topics[*t.Topic].partition(described.Partition); p != nil {
					p.elr, p.last, p.known = described.EligibleLeaderReplicas, described.LastKnownELR, true
				}
			}
		}
		if resp.NextCursor == nil {
			return nil
		}
		next := kmsg.NewDescribeTopicPartitionsRequestCursor()
		next.Topic, next.Partition = resp.NextCursor.Topic, resp.NextCursor.Partition
		req.Cursor = &next
		req.Topics = slices.DeleteFunc(req.Topics, func(t kmsg.DescribeTopicPartitionsRequestTopic) bool { return t.Topic < resp.NextCursor.Topic })
	}
}

func (d *description) minISR() int {
	for _, e := range d.configs {
		if e.Name == "min.insync.replicas" && e.Value != nil {
			if n, err := strconv.Atoi(*e.Value); err == nil {
				return n
			}
		}
	}
	return 1
}

func (d *description) printTopic(c *call, own []requests.Setting) {
	var configs []string
	for _, e := range own {
		configs = append(configs, e.Name+"="+orNull(e.Value))
	}
	fmt.Fprintf(c.Out, "Topic: %s", d.name)
	if d.id != [16]byte{} {
		fmt.Fprintf(c.Out, "\tTopicId: %s", base64.RawURLEncoding.EncodeToString(d.id[:]))
	}
	fmt.Fprintf(c.Out, "\tPartitionCount: %d\tReplicationFactor: %d\tConfigs: %s\n", len(d.partitions), d.partitions[0].factor(), strings.Join(configs, ","))
}

func (d *description) printPartition(c *call, p *partition) {
	leader, elr, last := "none", "N/A", "N/A"
	if p.leader >= 0 {
		leader = strconv.Itoa(int(p.leader))
	}
	if p.known {
		elr, last = text.Join(p.elr, ","), text.Join(p.last, ",")
	}
	fmt.Fprintf(c.Out, "\tTopic: %s\tPartition: %d\tLeader: %s\tReplicas: %s\tIsr: %s", d.name, p.id, leader, text.Join(p.replicas, ","), text.Join(p.isr, ","))
	if p.moving != nil {
		fmt.Fprintf(c.Out, "\tAdding Replicas: %s\tRemoving Replicas: %s", text.Join(p.moving.AddingReplicas, ","), text.Join(p.moving.RemovingReplicas, ","))
	}
	fmt.Fprintf(c.Out, "\tElr: %s\tLastKnownElr: %s\n", elr, last)
}

func orNull(s *string) string {
	if s == nil {
		return "null"
	}
	return *s
}
