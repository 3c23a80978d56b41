package main

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/wire"
)

const aclsInARequest = 500

// adminRequests measures the requests with which lag exporters, consoles and provisioning tools name many things at once.
func (b *bench) adminRequests() error {
	for _, size := range []int{b.groups / 5, b.groups * 2} {
		b.logf("scenario 43.1: requests about %d groups, partitions or ACLs", size)
		if err := b.adminRequestsOf(size); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) adminRequestsOf(size int) error {
	guarded := b.tools
	guarded.both = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS"}
	var brokers []*subject
	for _, name := range names(b.brokers()) {
		s, err := guarded.start(name, b.dir)
		if err != nil {
			return err
		}
		defer s.stop()
		if err := s.fillForAdmin(size); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		brokers = append(brokers, s)
	}
	for _, kind := range adminKinds(size) {
		var contenders []contender
		for _, s := range brokers {
			c, err := wire.Dial(s.addr)
			if err != nil {
				return err
			}
			defer c.Close()
			ask := kind.asker(c)
			if kind.repeats == 0 {
				if err := b.warmUp(s, b.warmup/4, ask); err != nil {
					return err
				}
			}
			contenders = append(contenders, contender{s.name, s, func(timed func(int64, func() error) error) error {
				return kind.measure(ask, b.latencyTime/6, timed)
			}})
		}
		rows, err := b.interleave(contenders, b.reps, false)
		if err != nil {
			return err
		}
		b.report.costs("43.1 "+kind.name, "request", rows)
		b.report.ratioAim(kind.name+" against Kafka", rows, "gregor", "kafka", (*series).cpuEach, 0.5)
	}
	return nil
}

// fillForAdmin makes a topic with a record in each partition, groups with one offset, and the group "wide" with all offsets.
func (s *subject) fillForAdmin(size int) error {
	l, err := smallLoad(loadTopic, 0, size)
	if err != nil {
		return err
	}
	if err := s.fill(l, (size+smallShape.batches-1)/smallShape.batches); err != nil {
		return err
	}
	if err := s.awaitCoordinator(groupCoordinator, "wide"); err != nil {
		return err
	}
	c := &committers{s: s}
	c.frames = append(c.frames, encode((&member{group: "wide", topic: loadTopic, partitions: int32(size), epoch: -1}).commitRequest(), 0))
	for _, group := range numbered("group-", size) {
		c.frames = append(c.frames, encode((&member{group: group, topic: loadTopic, partitions: 1, epoch: -1}).commitRequest(), 0))
	}
	if err := c.dial(dialRaw); err != nil {
		return err
	}
	defer c.close()
	return c.awaitGroups()
}

// adminKind is one kind of request.
type adminKind struct {
	name string
	// request returns the nth request of this kind to a broker.
	request func(n int) kmsg.Request
	// served counts the items of a response that have no error. There must be items of them.
	served func(kmsg.Response) int
	items  int
	// repeats is the number of requests in a repetition, for requests that change the broker. With 0, it depends on their speed.
	repeats int
}

func (k adminKind) asker(c *wire.Conn) func() error {
	n := 0
	return func() error {
		n++
		resp, err := c.Do(k.request(n))
		if err == nil && k.served(resp) != k.items {
			err = fmt.Errorf("%s: %d of %d items are served", k.name, k.served(resp), k.items)
		}
		return err
	}
}

func (k adminKind) measure(ask func() error, about time.Duration, timed func(int64, func() error) error) error {
	repeats := k.repeats
	if repeats == 0 {
		for start := time.Now(); repeats == 0 || time.Since(start) < about/4; repeats += 4 {
			if err := ask(); err != nil {
				return err
			}
		}
	}
	return timed(int64(repeats), func() error { return forEach(0, repeats, 1, func(int) error { return ask() }) })
}

func adminKinds(size int) []adminKind {
	same := func(req kmsg.Request) func(int) kmsg.Request { return func(int) kmsg.Request { return req } }
	byTime := kmsg.ListOffsetsRequestTopic{Topic: loadTopic}
	for p := range int32(size) {
		byTime.Partitions = append(byTime.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: 1})
	}
	return []adminKind{{
		name: fmt.Sprintf("DescribeGroups of %d groups", size), items: size,
		request: same(&kmsg.DescribeGroupsRequest{Version: 5, Groups: numbered("group-", size)}),
		served: func(r kmsg.Response) int {
			return count(r.(*kmsg.DescribeGroupsResponse).Groups, func(g kmsg.DescribeGroupsResponseGroup) bool { return g.State == "Empty" })
		},
	}, {
		name: fmt.Sprintf("ListGroups of %d groups", size), items: size + 1,
		request: same(&kmsg.ListGroupsRequest{Version: 5}),
		served:  func(r kmsg.Response) int { return len(r.(*kmsg.ListGroupsResponse).Groups) },
	}, {
		name: fmt.Sprintf("ListOffsets by time of %d partitions", size), items: size,
		request: same(&kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{byTime}}),
		served: func(r kmsg.Response) int {
			return count(r.(*kmsg.ListOffsetsResponse).Topics[0].Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool { return p.Offset == 0 })
		},
	}, {
		name: fmt.Sprintf("OffsetFetch of %d partitions", size), items: size,
		request: same(&kmsg.OffsetFetchRequest{Version: 7, Group: "wide"}),
		served: func(r kmsg.Response) (n int) {
			for _, t := range r.(*kmsg.OffsetFetchResponse).Topics {
				n += count(t.Partitions, func(p kmsg.OffsetFetchResponseTopicPartition) bool { return p.Offset == commitOffset })
			}
			return n
		},
	}, {
		name: fmt.Sprintf("CreateAcls of %d ACLs, %d in a repetition", aclsInARequest, max(1, size/aclsInARequest)*aclsInARequest), items: aclsInARequest,
		request: newACLs, repeats: max(1, size/aclsInARequest),
		served: func(r kmsg.Response) int {
			return count(r.(*kmsg.CreateACLsResponse).Results, func(r kmsg.CreateACLsResponseResult) bool { return r.ErrorCode == 0 })
		},
	}}
}

func newACLs(n int) kmsg.Request {
	req := &kmsg.CreateACLsRequest{Version: 3}
	for _, topic := range numbered(fmt.Sprintf("topic-%d-", n), aclsInARequest) {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: topic, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal: fmt.Sprint("User:app-", n), Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	return req
}

func count[T any](items []T, matches func(T) bool) (n int) {
	for _, item := range items {
		if matches(item) {
			n++
		}
	}
	return n
}
