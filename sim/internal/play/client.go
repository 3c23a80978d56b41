package main

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/sim/internal/excuse"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

// client is what all models have in common: connections, and what they have heard of leaders and coordinators. Several
// goroutines may use it.
type client struct {
	s    *simulation
	name string
	// clientID is the name, unless the client shares its id with others.
	clientID string
	process  *world.Process
	timeout  time.Duration
	// pinned is nil for a client that goes where clients are sent.
	pinned *cluster
	era    int
	// survives says that a permitted loss does not stop the client.
	survives bool

	// bootstrap is the only broker that the client asks where any would do, or 0.
	bootstrap int32

	// beforeLast is called once, before the client sends the last of several requests that are in flight together.
	beforeLast func()

	// throttled has the times until which brokers have asked it to send nothing.
	throttled map[int32]time.Time

	idle         map[*machine][]idleConn
	leaders      map[*partition]leadership
	coordinators map[coordinatorKey]int32
	// newestEpochs is nil unless the client ignores a leader of an older epoch than it has heard of (KIP-320).
	newestEpochs map[*partition]int32
	// silent is the broker that last gave no answer, at silentAt.
	silent   int32
	silentAt time.Time
	// closedAt is when the client last closed one of its connections.
	closedAt time.Time
	// lastError explains a client that makes no progress.
	lastError error
}

type idleConn struct {
	net.Conn
	since time.Time
}

type leadership struct{ broker, epoch int32 }

type coordinatorKey struct {
	kind int8
	name string
}

const (
	ofGroup int8 = iota
	ofTransaction
)

func (s *simulation) newClient(name string) *client {
	return &client{
		s: s, name: name, clientID: name, process: s.clientHost.Spawn(), timeout: pick(2*time.Second, 5*time.Second, 15*time.Second),
		era: s.era, idle: map[*machine][]idleConn{}, leaders: map[*partition]leadership{}, coordinators: map[coordinatorKey]int32{},
		throttled: map[int32]time.Time{},
	}
}

// newClient makes a client that stays with the cluster, and is not cut off from a source.
func (c *cluster) newClient(name string) *client {
	pinned := c.sim.newClient(name)
	pinned.pinned, pinned.process = c, c.sim.lookout.Spawn()
	return pinned
}

func (c *client) cluster() *cluster { return cmp.Or(c.pinned, c.s.cluster) }

func (c *client) isReplaced() bool { return c.era != c.s.era && !c.survives }

// stopIfReplaced does not return to a client of an earlier era, unless that client survives.
func (c *client) stopIfReplaced() {
	if c.isReplaced() {
		select {}
	}
}

func (c *client) String() string { return c.name }

// anyBroker passes over one that has just given no answer, as real clients do. Else a client could, by chance alone, wait
// for a dead broker until its time is up.
func (c *client) anyBroker() int32 {
	if c.bootstrap > 0 {
		return c.bootstrap
	}
	return pick(slices.DeleteFunc(slices.Clone(c.cluster().brokers()), func(m *machine) bool {
		return m.id == c.silent && time.Since(c.silentAt) < 5*time.Second
	})...).id
}

// ask sends a request to a broker. After an error nobody knows whether it took effect, or still will.
func ask[R kmsg.Response](c *client, broker int32, req kmsg.Request) (R, error) {
	answers, err := askAll[R](c, broker, req)
	if err != nil {
		return req.ResponseKind().(R), err
	}
	return answers[0], nil
}

// askAll sends requests on one connection without waiting for answers in between. It returns the answers that came.
func askAll[R kmsg.Response](c *client, broker int32, reqs ...kmsg.Request) (answers []R, err error) {
	asked := time.Now()
	frames, err := c.exchange(broker, reqs)
	c.judgeDelay(reqs[0], asked)
	for i, frame := range frames {
		resp := reqs[i].ResponseKind().(R)
		_, malformed := protocol.ReadResponse(frame, resp)
		c.s.check(c, malformed)
		c.judgeReport(reqs[i], resp)
		answers = append(answers, resp)
		if r, ok := any(resp).(kmsg.ThrottleResponse); ok {
			if ms, _ := r.Throttle(); ms > 0 {
				c.throttled[broker] = time.Now().Add(time.Duration(ms) * time.Millisecond)
				if c.throttled[broker].After(c.s.throttledUntil) {
					c.s.throttledUntil = c.throttled[broker]
				}
			}
		}
	}
	if err != nil {
		c.silent, c.silentAt = broker, time.Now()
		err = c.failed(reqs[0].Key(), fmt.Errorf("broker %d: %w", broker, err))
	}
	return answers, err
}

// dataPath are the requests that no operator's task may hold up.
var dataPath = []kmsg.Key{
	kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetCommit, kmsg.OffsetFetch, kmsg.Heartbeat, kmsg.ConsumerGroupHeartbeat,
	kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn, kmsg.ShareFetch, kmsg.ShareAcknowledge,
}

// judgeDelay wants a healthy cluster to respond soon. A retry would hide a request that nothing wakes.
func (c *client) judgeDelay(req kmsg.Request, asked time.Time) {
	const bound = 7 * time.Second // below the timeout of a patient client's Produce request
	took := time.Since(asked) - heldFor(req)
	if !slices.Contains(dataPath, kmsg.Key(req.Key())) || !c.calmSince(asked.Add(-newsTime)) {
		return
	}
	commits := !slices.Contains([]kmsg.Key{kmsg.Fetch, kmsg.ListOffsets}, kmsg.Key(req.Key()))
	if excuse.Check("P16 prompt responses").Unless("quota", c.hasQuota()).
		Unless("waiting followers", commits && c.s.Tiny.Has("replica.fetch.min.bytes")).Unless("link or upgrade", !c.s.keepsLedger()).Fails(took >= bound) {
		c.s.failf("P16 service: %s waited %v for a response to %s, though nothing failed", c, took, kmsg.NameForKey(req.Key()))
	}
}

// askLeader sends a request to the leader of a partition.
func askLeader[R kmsg.Response](c *client, p *partition, req kmsg.Request) (none R, err error) {
	leader, err := c.leader(p)
	if err != nil {
		return none, err
	}
	return ask[R](c, leader.broker, req)
}

// askCoordinator sends a request to the coordinator of a group or a transactional id.
func askCoordinator[R kmsg.Response](c *client, key coordinatorKey, req kmsg.Request) (none R, err error) {
	broker, err := c.coordinator(key)
	if err != nil {
		return none, err
	}
	return ask[R](c, broker, req)
}

// heldFor is how long a broker may hold a request back on purpose.
func heldFor(req kmsg.Request) time.Duration {
	switch r := req.(type) {
	case *kmsg.FetchRequest:
		return time.Duration(r.MaxWaitMillis) * time.Millisecond
	case *kmsg.ShareFetchRequest:
		return time.Duration(r.MaxWaitMillis) * time.Millisecond
	case *kmsg.JoinGroupRequest, *kmsg.SyncGroupRequest:
		return rebalanceTimeout
	}
	return 0
}

// errNotSent marks a request that cannot have taken effect.
var errNotSent = errors.New("no connection")

func (c *client) exchange(broker int32, reqs []kmsg.Request) ([][]byte, error) {
	c.stopIfReplaced()
	defer c.stopIfReplaced()
	if wait := time.Until(c.throttled[broker]); wait > 0 {
		world.Sleep(wait)
		c.stopIfReplaced()
	}
	to := c.cluster().machines[broker-1]
	conn, err := c.connect(to)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errNotSent, err)
	}
	frames, err := c.roundTrip(conn, reqs)
	if err != nil {
		return frames, errors.Join(err, c.close(conn))
	}
	c.idle[to] = append(c.idle[to], idleConn{conn, time.Now()})
	return frames, nil
}

func (c *client) connect(to *machine) (net.Conn, error) {
	for idle := c.idle[to]; len(idle) > 0; idle = c.idle[to] {
		conn := idle[len(idle)-1]
		c.idle[to] = idle[:len(idle)-1]
		if time.Since(conn.since) < c.s.period("connections.max.idle.ms")-time.Second {
			return conn.Conn, nil
		}
		_ = c.close(conn) // a real client would have noticed that the broker closed it
	}
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	return c.process.DialContext(ctx, "tcp", to.address())
}

func (c *client) close(conn net.Conn) error {
	c.closedAt = time.Now()
	return conn.Close()
}

// kill closes the client's connections, as the death of its process does. A request that is under way counts as delayed.
func (c *client) kill() {
	c.s.tracef("    %s: is killed", c)
	idle := c.idle
	c.idle = map[*machine][]idleConn{}
	for _, conns := range idle {
		for _, conn := range conns {
			_ = c.close(conn) // nobody is left to see an error
		}
	}
}

func (c *client) roundTrip(conn net.Conn, reqs []kmsg.Request) (frames [][]byte, err error) {
	if err := conn.SetDeadline(time.Now().Add(c.timeout + heldFor(reqs[0]))); err != nil {
		return nil, err
	}
	pause := pick(time.Millisecond, 100*time.Millisecond)
	for i, req := range reqs {
		if i > 0 {
			world.Sleep(world.UpTo(pause))
		}
		if wait := c.beforeLast; wait != nil && i > 0 && i == len(reqs)-1 {
			c.beforeLast = nil
			wait()
			if err := conn.SetDeadline(time.Now().Add(c.timeout)); err != nil {
				return nil, err
			}
		}
		if _, err := conn.Write(protocol.AppendRequest(nil, protocol.Header{CorrelationID: int32(i), ClientID: c.clientID, HasClientID: true}, req)); err != nil {
			return nil, err
		}
	}
	for i := range reqs {
		frame, err := readFrame(conn)
		if err != nil {
			return frames, err
		}
		if id := binary.BigEndian.Uint32(frame); int(id) != i {
			c.s.failf("rule Q2: %s got response %d in place of response %d", c, id, i)
		}
		frames = append(frames, frame)
		if err := conn.SetDeadline(time.Now().Add(c.timeout)); err != nil {
			return frames, err
		}
	}
	return frames, nil
}

func readFrame(conn net.Conn) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(conn, size[:]); err != nil {
		return nil, err
	}
	frame := make([]byte, binary.BigEndian.Uint32(size[:]))
	_, err := io.ReadFull(conn, frame)
	return frame, err
}

// alsoRetriable are errors that Java's clients retry, and package kerr does not mark.
var alsoRetriable = []*kerr.Error{kerr.ConcurrentTransactions, kerr.ShareSessionNotFound, kerr.InvalidShareSessionEpoch}

// expect turns an error code into an error. A code that is neither retriable nor handled would reach an application, and
// is a finding.
func (c *client) expect(resp kmsg.Response, code int16, handled ...*kerr.Error) error {
	if err := kerr.TypedErrorForCode(code); err != nil && (err.Retriable || slices.Contains(alsoRetriable, err)) {
		return c.failed(resp.Key(), err)
	}
	return c.expectOnly(resp, code, handled...)
}

// expectOnly is expect for requests on which Kafka's clients take even retriable errors for fatal.
func (c *client) expectOnly(resp kmsg.Response, code int16, handled ...*kerr.Error) error {
	err := kerr.TypedErrorForCode(code)
	if err == nil {
		return nil
	}
	if !slices.Contains(handled, err) {
		c.s.failf("fatal answer: %s got %s to %s v%d", c, err.Message, kmsg.NameForKey(resp.Key()), resp.GetVersion())
	}
	return c.failed(resp.Key(), err)
}

// failed notes an error, and has the client look for leaders and coordinators again.
func (c *client) failed(key int16, err error) error {
	err = fmt.Errorf("%s: %w", kmsg.NameForKey(key), err)
	if c.lastError == nil || c.lastError.Error() != err.Error() {
		c.s.tracef("    %s: %.70s", c, err)
	}
	c.lastError = err
	clear(c.leaders)
	clear(c.coordinators)
	return err
}

// backoff spaces the attempts of one goroutine.
type backoff struct{ pause time.Duration }

// after waits if an attempt failed, and tells whether it did.
func (b *backoff) after(err error) bool {
	if err == nil {
		b.pause = 0
		return false
	}
	b.pause = min(max(3*b.pause, 20*time.Millisecond), 2*time.Second)
	world.Sleep(b.pause + world.UpTo(b.pause))
	return true
}

// retry repeats an attempt until it succeeds, or fails with one of the final errors.
func retry(attempt func() error, final ...*kerr.Error) error {
	var b backoff
	for {
		if err := attempt(); isAny(err, final...) || !b.after(err) {
			return err
		}
	}
}

// insist repeats an attempt until it succeeds.
func insist(attempt func() error) { _ = retry(attempt) }

func isAny(err error, among ...*kerr.Error) bool {
	return slices.ContainsFunc(among, func(e *kerr.Error) bool { return errors.Is(err, e) })
}

func (c *client) leader(p *partition) (leadership, error) {
	if _, known := c.leaders[p]; !known {
		if err := c.refreshLeaders(); err != nil {
			return leadership{}, err
		}
	}
	if leader, known := c.leaders[p]; known {
		return leader, nil
	}
	return leadership{}, fmt.Errorf("%v has no leader", p)
}

func (c *client) refreshLeaders() error {
	resp, err := ask[*kmsg.MetadataResponse](c, c.anyBroker(), &kmsg.MetadataRequest{Version: 12})
	if err != nil {
		return err
	}
	for _, rt := range resp.Topics {
		t := c.s.topicByID(rt.TopicID)
		for _, rp := range rt.Partitions {
			if t == nil || rp.Leader < 0 {
				continue
			}
			p := c.s.partitionOf(t, rp.Partition)
			if other, heard := p.leaders[rp.LeaderEpoch]; heard && other != rp.Leader {
				c.s.failf("P27 metadata monotone: brokers %d and %d lead %v in epoch %d", other, rp.Leader, p, rp.LeaderEpoch)
			}
			p.leaders[rp.LeaderEpoch] = rp.Leader
			if rp.LeaderEpoch < c.newestEpochs[p] {
				continue
			}
			c.leaders[p] = leadership{rp.Leader, rp.LeaderEpoch}
			if c.newestEpochs != nil {
				c.newestEpochs[p] = rp.LeaderEpoch
			}
		}
	}
	return nil
}

// ledBy picks the partitions that a broker leads, as far as the client has heard.
func (c *client) ledBy(broker int32, among []*partition) map[*partition]leadership {
	if slices.ContainsFunc(among, func(p *partition) bool { return c.leaders[p] == leadership{} }) {
		_ = c.refreshLeaders() // the caller comes again
	}
	led := map[*partition]leadership{}
	for _, p := range among {
		if leader := c.leaders[p]; leader.broker == broker {
			led[p] = leader
		}
	}
	return led
}

func (c *client) coordinator(key coordinatorKey) (int32, error) {
	if broker, known := c.coordinators[key]; known {
		return broker, nil
	}
	resp, err := ask[*kmsg.FindCoordinatorResponse](c, c.anyBroker(), &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: key.name, CoordinatorType: key.kind})
	if err == nil {
		err = c.expect(resp, resp.ErrorCode, c.toldToStay(key.kind == ofTransaction, kerr.ClusterAuthorizationFailed)...)
	}
	if err == nil {
		c.coordinators[key] = resp.NodeID
	}
	return resp.NodeID, err
}

// coordinatorOf is the leader of the partition that has a group or a transactional id, by the metadata as it is now.
func (c *cluster) coordinatorOf(key coordinatorKey) leadership {
	img := c.image()
	t := img.Topic(map[int8]string{ofGroup: metadata.OffsetsTopic, ofTransaction: metadata.TransactionsTopic}[key.kind])
	if t == nil {
		return leadership{broker: -1}
	}
	state := t.Partitions[img.ShardIn(t, key.name)]
	return leadership{state.Leader, state.LeaderEpoch}
}

// trustedUntil is progress.trustedUntil for a coordinator's response. It is called before the request is sent, and the function
// that it returns afterwards. A coordinator without a successor must know all that was acknowledged before the request.
func (c *client) trustedUntil(key coordinatorKey) func() time.Time {
	at, asked := c.cluster().coordinatorOf(key), time.Now()
	return func() time.Time {
		if c.s.Link == nil && c.coordinators[key] == at.broker && c.cluster().coordinatorOf(key) == at {
			return asked
		}
		return c.s.trustedUntil(asked)
	}
}

// heardReplaced tells whether the coordinator that the client has just asked has a successor. Its response may be out of date.
func (c *client) heardReplaced(key coordinatorKey) bool {
	return c.coordinators[key] != c.cluster().coordinatorOf(key).broker
}
