package broker

import (
	"errors"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

// beginShutdown returns when the server has stopped reading. The end of the test waits for the result.
func (b *testBroker) beginShutdown() {
	ended := make(chan error, 1)
	go func() { ended <- b.s.Shutdown(b.t.Context()) }()
	b.t.Cleanup(func() { <-ended })
	await(b.t, b.s.isClosing)
}

// expectEnd fails unless the connection ends in order. A reset would have discarded the responses that were under way.
func (c *client) expectEnd() {
	c.t.Helper()
	if frame, err := c.receive(); !errors.Is(err, io.EOF) {
		c.t.Fatalf("got % x and %v, want the end of the connection", frame, err)
	}
}

// commitAsFollower is commit with the client id of a broker.
func (p *pipelined) commitAsFollower(end int64) {
	req := followerFetch(2, p.id, end)
	p.follower.correlation++
	p.follower.send(kmsg.NewRequestFormatter(kmsg.FormatterClientID("broker-2")).AppendRequest(nil, req, p.follower.correlation))
	p.follower.answer(req, p.follower.correlation)
}

func TestShutdownLetsFollowersCommitPendingWrites(t *testing.T) {
	b := startBroker(t, nil)
	p := newPipelined(b, b.dial)
	p.commitAsFollower(0)
	p.writeEach(3)
	p.awaitDeferred(2)
	b.beginShutdown()
	p.commitAsFollower(3)
	p.expect(nil, 0, 1, 2)
	p.expectEnd()
	p.follower.expectClosed()
}

func TestShutdownReadsNoFurtherRequestAndResetsNothing(t *testing.T) {
	b := startBroker(t, func(o *Options) { o.pendingTime = time.Hour })
	b.s.SetPipelining(false)
	p := newPipelined(b, b.dial)
	b.createTopicOn("local", 1)
	p.commitAsFollower(0)
	// One write puts both requests into the connection's input buffer, and a third request stays in the socket.
	var frames []byte
	for _, topic := range []string{"t", "local"} {
		req := addRecords(produceRequest(12, -1), topic, [16]byte{}, 0, records(protocol.BatchParams{}, 1, 10))
		req.TimeoutMillis = 60_000
		p.sent = append(p.sent, req)
		frames = append(frames, p.frame(req)...)
	}
	p.send(frames)
	await(t, func() bool { return p.logEnd("t") == 1 })
	p.write("local", nil, 10)
	b.beginShutdown()
	p.commitAsFollower(1)
	p.expect(nil, 0)
	p.expectEnd()
	if end := p.logEnd("local"); end != 0 {
		t.Errorf("the broker appended %d records that it had not begun to handle", end)
	}
}

// Without a response, the producer would also repeat the batch behind the one that hangs.
func TestShutdownEndsWritesThatCannotBeCommitted(t *testing.T) {
	b := startBroker(t, func(o *Options) { o.pendingTime = time.Millisecond })
	p := newPipelined(b, b.dial)
	b.createTopicOn("local", 1)
	p.writeEach(1)
	p.write("local", nil, 10)
	p.awaitDeferred(2)
	b.beginShutdown()
	p.expect(kerr.RequestTimedOut, 0)
	p.expect(nil, 0)
	p.expectEnd()
}

// kafka-python drops the responses that it reads together with the end of the connection.
func TestShutdownLeavesTimeToReadTheLastResponse(t *testing.T) {
	b := startBroker(t, nil)
	c := b.dial()
	sent := time.Now()
	c.ask(apiVersionsRequest(3))
	b.beginShutdown()
	c.expectEnd()
	if open := time.Since(sent); open < readingTime {
		t.Errorf("the connection ended %v after the request", open)
	}
}

// Such a producer learns of the shutdown only from the end of its connection, and loses what it sends until then.
func TestShutdownDiscardsNothingOfAProducerWithoutAcks(t *testing.T) {
	b := startBroker(t, nil)
	b.createTopic("t", 1, nil)
	p := &pipelined{b: b, client: newClient(t, b.mem.dial(t))}
	req := addRecords(produceRequest(12, 0), "t", [16]byte{}, 0, records(protocol.BatchParams{}, 1, 10))
	p.send(p.frame(req))
	await(t, func() bool { return p.logEnd("t") == 1 })
	b.beginShutdown()
	// A write to a connection in memory succeeds only if the broker reads it.
	sent := int64(1)
	for {
		if _, err := p.Write(p.frame(req)); err != nil {
			break
		}
		sent++
	}
	if end := p.logEnd("t"); end != sent {
		t.Errorf("the broker has read %d records, and appended %d", sent, end)
	}
}
