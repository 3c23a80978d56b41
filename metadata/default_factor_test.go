package metadata_test

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

// withoutFactor is a cluster in which nobody has set default.replication.factor.
func withoutFactor(t *testing.T, brokers int32, down ...int32) *script {
	s := newScript(t)
	s.env.DefaultReplicationFactor, s.env.Rules = 0, metadata.ConfigRules{Validate: func(metadata.ConfigResource, map[string]string, []string) error { return nil }}
	for id := range brokers {
		s.start(id+1, "", 0)
	}
	s.settle()
	for _, id := range down {
		s.commit(metadata.Bury(s.img, id))
		s.settle()
	}
	return s
}

func (s *script) decide(decisions []metadata.TopicDecision) *metadata.Topic {
	s.t.Helper()
	if decisions[0].Result.Err != nil {
		s.t.Fatal(decisions[0].Result)
	}
	s.commit(append(decisions[0].Plan.Stage, decisions[0].Plan.Commit...))
	return s.img.Topic(decisions[0].Result.Name)
}

func (s *script) createWith(factor int16) *metadata.Topic {
	s.t.Helper()
	return s.decide(metadata.CreateTopics(s.img, s.env, []metadata.NewTopic{{Name: "t", ID: newTestID(99), Partitions: 1, ReplicationFactor: factor}}))
}

func (s *script) setForBroker(broker, key, value string) {
	s.t.Helper()
	resource := metadata.ConfigResource{Type: metadata.ConfigBroker, Name: broker}
	d := metadata.AlterConfigs(s.img, s.env, []metadata.ConfigAlteration{{Resource: resource, Ops: []metadata.ConfigOp{{Key: key, Value: &value}}}})[0]
	if d.Result.Err != nil {
		s.t.Fatal(d.Result)
	}
	s.carryOut(d.Plan)
}

func TestDefaultFactor(t *testing.T) {
	for name, c := range map[string]struct {
		brokers       int32
		down          []int32
		drained, rule string
		minISR, want  int
	}{
		"one broker":                        {brokers: 1, want: 1},
		"two brokers":                       {brokers: 2, want: 2},
		"five brokers":                      {brokers: 5, want: 3},
		"brokers that are down count":       {brokers: 3, down: []int32{1, 2}, want: 3},
		"a drained broker does not count":   {brokers: 3, drained: "3", want: 2},
		"enough run for the minimum ISR":    {brokers: 3, down: []int32{1}, minISR: 2, want: 3},
		"too few run for the minimum ISR":   {brokers: 2, down: []int32{1}, minISR: 2, want: 1},
		"a topic rule allows fewer at most": {brokers: 3, rule: "topics:* replication.factor:..2", want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := withoutFactor(t, c.brokers, c.down...)
			s.env.MinInsyncReplicas = max(c.minISR, 1)
			if c.drained != "" {
				s.setForBroker(c.drained, "broker.mode", "drain")
			}
			if c.rule != "" {
				s.setForBroker("", "topic.rule.cheap", c.rule)
			}
			if got := s.img.FactorOfNewTopics(s.env.MinInsyncReplicas); got != c.want {
				t.Errorf("the reported factor is %d, want %d", got, c.want)
			}
			topic := s.createWith(-1)
			p := topic.Partitions[0]
			if len(p.Replicas) != c.want || !topic.DefaultFactor || len(p.ISR) < p.RequiredISR(c.minISR) {
				t.Errorf("want %d writable replicas of a topic that grows: %+v, %+v", c.want, topic, p)
			}
		})
	}
}

func TestExplicitFactorsDoNotGrow(t *testing.T) {
	byRequest, byFile := withoutFactor(t, 3), withoutFactor(t, 3)
	byFile.env.DefaultReplicationFactor = 1
	for _, topic := range []*metadata.Topic{byRequest.createWith(1), byFile.createWith(-1)} {
		if topic.DefaultFactor || len(topic.Partitions[0].Replicas) != 1 {
			t.Errorf("%+v", topic)
		}
	}
}

func TestNewPartitionsOfATopicWithTheDefaultFactor(t *testing.T) {
	s := withoutFactor(t, 3)
	s.createWith(-1)
	add := func(req metadata.NewPartitions) *metadata.Topic {
		return s.decide(metadata.CreatePartitions(s.img, s.env, []metadata.NewPartitions{req}, false))
	}
	add(metadata.NewPartitions{Topic: "t", Count: 2})
	s.setForBroker("3", "broker.mode", "drain")
	add(metadata.NewPartitions{Topic: "t", Count: 3})
	topic := add(metadata.NewPartitions{Topic: "t", Count: 4, Assignment: [][]int32{{1}}})
	var factors []int
	for _, p := range topic.Partitions {
		factors = append(factors, len(p.Replicas))
	}
	if !slices.Equal(factors, []int{3, 3, 2, 1}) || !topic.DefaultFactor {
		t.Errorf("the factors are %v of %+v", factors, topic)
	}
}

func TestOnlyAReassignmentToAnotherFactorEndsTheDefault(t *testing.T) {
	s := withoutFactor(t, 3)
	s.createWith(-1)
	for _, replicas := range [][]int32{{3, 2, 1}, {3, 2}} {
		results, plans := metadata.Reassign(s.img, s.env, []metadata.Reassignment{{Topic: "t", Replicas: replicas}}, true)
		if s.carryOut(plans...); results[0].Err != nil || s.img.Topic("t").DefaultFactor != (len(replicas) == 3) {
			t.Errorf("to %v: %v, %+v", replicas, results, s.img.Topic("t"))
		}
	}
}

func TestAnUndeletedTopicKeepsTheDefaultFactor(t *testing.T) {
	s := withoutFactor(t, 1)
	topic := s.decide([]metadata.TopicDecision{metadata.Undelete(s.img, s.env, metadata.Undeletion{
		Topic: metadata.NewTopic{
			Name: "t", ID: newTestID(99), Partitions: -1, ReplicationFactor: -1, Assignment: []metadata.PartitionAssignment{{Replicas: []int32{1}}},
		},
		Builders: map[int32]int64{1: s.img.Broker(1).Epoch}, DefaultFactor: true,
	})})
	if !topic.DefaultFactor {
		t.Errorf("%+v", topic)
	}
}
