package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/topiclist"
	"github.com/gregor-broker/gregor/schema/schemastopic"
)

// firstTopics are the topics of create.topics, in the form that images of Kafka made
// usual: NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY[:KEY=VALUE]...]]].
func firstTopics(v *config.Values) ([]kmsg.CreateTopicsRequestTopic, error) {
	var topics []kmsg.CreateTopicsRequestTopic
	entries, _ := topiclist.Entries(v.List("create.topics"))
	for _, text := range entries {
		parts := strings.Split(text, ":")
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = strings.TrimSpace(parts[0]), -1, -1
		number := func(i, bits int) (int64, error) {
			if len(parts) <= i || strings.TrimSpace(parts[i]) == "" {
				return -1, nil
			}
			return strconv.ParseInt(strings.TrimSpace(parts[i]), 10, bits)
		}
		partitions, err1 := number(1, 32)
		replicas, err2 := number(2, 16)
		settings := parts[min(4, len(parts)):]
		if topic.Topic == "" || slices.ContainsFunc(settings, func(s string) bool { return !strings.Contains(s, "=") }) || err1 != nil || err2 != nil || replicas == 0 || replicas < -1 {
			return nil, at(v, "create.topics", fmt.Errorf("%q is not NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY[:KEY=VALUE]...]]]", text))
		}
		topic.NumPartitions, topic.ReplicationFactor = int32(partitions), int16(replicas)
		if len(parts) >= 4 && strings.TrimSpace(parts[3]) != "" {
			settings = append(settings, "cleanup.policy="+parts[3])
		}
		for _, setting := range settings {
			key, value, _ := strings.Cut(setting, "=")
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: strings.TrimSpace(key), Value: new(strings.TrimSpace(value))})
		}
		topics = append(topics, topic)
	}
	return topics, nil
}

const (
	firstTopicsTimeout = 10 * time.Second
	firstTopicsPause   = 500 * time.Millisecond
)

// pendingTopics are the topics of create.topics that are not there yet.
type pendingTopics struct {
	// all are the configured topics, which a reset creates again.
	all []kmsg.CreateTopicsRequestTopic
	// brokers is Options.Brokers.
	brokers int
	// changing is held while the topics are created or reset.
	changing sync.Mutex

	mu     sync.Mutex
	topics []kmsg.CreateTopicsRequestTopic
	why    error
}

func (p *pendingTopics) read(v *config.Values) error {
	topics, err := firstTopics(v)
	p.all = topics
	p.set(topics, nil)
	return err
}

func (p *pendingTopics) set(topics []kmsg.CreateTopicsRequestTopic, why error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.topics, p.why = topics, why
}

func (p *pendingTopics) has(name string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.topics, func(t kmsg.CreateTopicsRequestTopic) bool { return t.Topic == name })
}

// check says why topics are missing; nil when all are there.
func (p *pendingTopics) check() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.why
}

// ready is check for /readyz, which needs no login and therefore names no topic.
func (p *pendingTopics) ready() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.why == nil {
		return nil
	}
	return fmt.Errorf("topics of create.topics that do not exist yet, usually because they need more brokers: %d; the log names them", len(p.topics))
}

// createFirstTopics runs before clients are served. A topic that needs more brokers than there
// are is made in the background when they have come, because they may need this one to join.
// othersFollow says that this process starts those brokers next, so that the wait needs no warning.
func (n *Node) createFirstTopics(ctx context.Context, othersFollow bool) error {
	errs := n.createPendingTopics(ctx)
	if len(errs) == 0 {
		return nil
	}
	if err := errors.Join(slices.DeleteFunc(errs, mayPass)...); err != nil {
		return err
	}
	if !othersFollow {
		n.log.Warn().Err(n.firstTopics.check()).Msg("topics of create.topics wait for more brokers; /readyz fails until they are there")
	}
	n.background.Go(func() {
		for backoff.Sleep(n.ctx, firstTopicsPause) == nil {
			if len(n.createPendingTopics(n.ctx)) == 0 {
				n.log.Info().Msg("the topics of create.topics are there")
				return
			}
		}
	})
	return nil
}

// recreateFirstTopics creates the topics of create.topics after a reset has deleted them.
func (n *Node) recreateFirstTopics(ctx context.Context) error {
	n.firstTopics.changing.Lock()
	defer n.firstTopics.changing.Unlock()
	n.firstTopics.set(n.fitToBrokers(n.firstTopics.all), nil)
	return errors.Join(n.firstTopics.createEach(ctx, n.replaceFirstTopic)...)
}

// completeFirstTopics creates the pending topics in a test cluster whose brokers have all started.
func (n *Node) completeFirstTopics(ctx context.Context) error {
	n.firstTopics.changing.Lock()
	n.firstTopics.set(n.fitToBrokers(n.firstTopics.topics), n.firstTopics.check())
	n.firstTopics.changing.Unlock()
	return errors.Join(n.createPendingTopics(ctx)...)
}

// fitToBrokers lowers replication factors to the number of brokers. A test cluster gets no more brokers, and its topics are
// often copied from a larger cluster.
func (n *Node) fitToBrokers(topics []kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsRequestTopic {
	topics = slices.Clone(topics)
	brokers := int16(len(n.controller.Image().Brokers()))
	for i, t := range topics {
		if t.ReplicationFactor > brokers {
			n.log.Warn().Str("topic", t.Topic).Int16("replicas", brokers).Msg("a topic of create.topics gets fewer replicas, one on each broker")
			topics[i].ReplicationFactor = brokers
		}
	}
	return topics
}

// replaceFirstTopic creates a topic. If a client was quicker, the client's topic has the broker's defaults, and is deleted first.
func (n *Node) replaceFirstTopic(ctx context.Context, t kmsg.CreateTopicsRequestTopic) error {
	for {
		if err := n.createFirstTopic(ctx, t); !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		if err := n.controller.CatchUp(ctx); err != nil {
			return err
		}
		if other := n.controller.Image().Topic(t.Topic); other != nil {
			if err := n.testAPI().DeleteTopics(ctx, other); err != nil {
				return err
			}
		}
	}
}

func (n *Node) createFirstTopic(ctx context.Context, t kmsg.CreateTopicsRequestTopic) error {
	if t.Topic == metadata.SchemasTopic {
		t = schemastopic.CorrectEntry(t, n.log)
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = int32(firstTopicsTimeout.Milliseconds()), []kmsg.CreateTopicsRequestTopic{t}
	return n.handler.CreateTopics(ctx, req)
}

// mayPass reports whether an error is to be expected while a cluster forms.
func mayPass(err error) bool {
	return errors.Is(err, kerr.InvalidReplicationFactor) || kerr.IsRetriable(err)
}

// createPendingTopics tries each topic once, and returns an error for each that stays pending.
func (n *Node) createPendingTopics(ctx context.Context) []error {
	n.firstTopics.changing.Lock()
	defer n.firstTopics.changing.Unlock()
	return n.firstTopics.createEach(ctx, func(ctx context.Context, t kmsg.CreateTopicsRequestTopic) error {
		if n.controller.Image().Topic(t.Topic) != nil {
			return nil
		}
		if t.ReplicationFactor == -1 && len(n.controller.Image().Brokers()) < n.firstTopics.brokers {
			return fmt.Errorf("%w: %s waits for the other brokers", kerr.InvalidReplicationFactor, t.Topic)
		}
		err := n.createFirstTopic(ctx, t)
		switch {
		case errors.Is(err, kerr.TopicAlreadyExists): // another broker that starts now was quicker
			return nil
		case errors.Is(err, kerr.PolicyViolation) && len(n.controller.Image().TopicRules(t.Topic)) > 0:
			// The broker must start, because only a running cluster can change the rule.
			n.log.Warn().Err(err).Str("topic", t.Topic).Msg("a topic rule rejects a topic of create.topics, which is not created")
			return nil
		}
		return err
	})
}

// createEach leaves those topics pending for which create fails. The caller holds changing.
func (p *pendingTopics) createEach(ctx context.Context, create func(context.Context, kmsg.CreateTopicsRequestTopic) error) (errs []error) {
	var left []kmsg.CreateTopicsRequestTopic
	created := map[string]bool{} // if a topic is listed twice, its first entry counts
	for _, t := range p.topics {
		if created[t.Topic] {
			continue
		}
		if err := create(ctx, t); err != nil {
			left, errs = append(left, t), append(errs, fmt.Errorf("create.topics: %w", err))
		} else {
			created[t.Topic] = true
		}
	}
	p.set(left, errors.Join(errs...))
	return errs
}
