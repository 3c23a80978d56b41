// Package transcript sends single Kafka requests in chosen versions, mostly those of transactions, and records each response as a line of
// text that a test can compare. A partition is written as "topic:number".
package transcript

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

// Client asks one broker and writes down what it answers, without what differs
// from run to run: names of topics and ids, producer ids, times.
type Client struct {
	T           *testing.T
	Conn        net.Conn
	Prefix      string
	Lines       []string
	ProducerIDs []int64
}

func (s *Client) Text() string { return strings.Join(s.Lines, "\n") + "\n" }

func (s *Client) Note(format string, args ...any) {
	s.Lines = append(s.Lines, strings.ReplaceAll(fmt.Sprintf(format, args...), s.Prefix, ""))
}

// producerName names a producer id by the order in which they were seen.
func (s *Client) producerName(id int64) string {
	if id < 0 {
		return fmt.Sprint(id)
	}
	i := slices.Index(s.ProducerIDs, id)
	if i < 0 {
		i = len(s.ProducerIDs)
		s.ProducerIDs = append(s.ProducerIDs, id)
	}
	return fmt.Sprintf("P%d", i)
}

func ErrName(code int16) string {
	if code == 0 {
		return "NONE"
	}
	var e *kerr.Error
	if errors.As(kerr.ErrorForCode(code), &e) {
		return e.Message
	}
	return fmt.Sprint(code)
}

func (s *Client) Ask(req kmsg.Request, version int16) kmsg.Response {
	s.T.Helper()
	req.SetVersion(version)
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("scribe")).AppendRequest(nil, req, 7)
	if err := s.Conn.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		s.T.Fatal(err)
	}
	if _, err := s.Conn.Write(frame); err != nil {
		s.T.Fatal(err)
	}
	var size [4]byte
	if _, err := io.ReadFull(s.Conn, size[:]); err != nil {
		s.T.Fatalf("%T v%d: %v", req, version, err)
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(s.Conn, body); err != nil {
		s.T.Fatal(err)
	}
	body = body[4:] // correlation id
	resp := req.ResponseKind()
	if resp.IsFlexible() {
		body = body[1:] // tags of the header
	}
	if err := resp.ReadFrom(body); err != nil {
		s.T.Fatalf("%T v%d: %v", resp, version, err)
	}
	return resp
}

// Settled repeats what is answered with CONCURRENT_TRANSACTIONS or while the
// coordinator loads: how long that takes is not ours to compare.
func Settled[T any](s *Client, ask func() (T, int16)) T {
	s.T.Helper()
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		resp, code := ask()
		passes := code == kerr.ConcurrentTransactions.Code || code == kerr.CoordinatorLoadInProgress.Code
		if !passes || time.Since(began) > 20*time.Second {
			return resp
		}
	}
}

type ProducerID struct {
	ID    int64
	Epoch int16
}

func (p ProducerID) Plus(n int16) ProducerID { return ProducerID{p.ID, p.Epoch + n} }

var Nobody = ProducerID{-1, -1}

func (s *Client) Init(version int16, id string, timeoutMs int32, known ProducerID) ProducerID {
	s.T.Helper()
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID = &id
	req.TransactionTimeoutMillis, req.ProducerID, req.ProducerEpoch = timeoutMs, known.ID, known.Epoch
	first := int16(0)
	resp := Settled(s, func() (*kmsg.InitProducerIDResponse, int16) {
		r := s.Ask(req, version).(*kmsg.InitProducerIDResponse)
		if r.ErrorCode != 0 && r.ErrorCode != kerr.CoordinatorLoadInProgress.Code && first == 0 {
			first = r.ErrorCode
		}
		return r, r.ErrorCode
	})
	waited := ""
	if resp.ErrorCode == 0 && first != 0 {
		waited = " after " + ErrName(first)
	}
	s.Note("init v%d %q timeout %d knows %s/%d: %s %s/%d%s", version, id, timeoutMs, s.producerName(known.ID), known.Epoch,
		ErrName(resp.ErrorCode), s.producerName(resp.ProducerID), resp.ProducerEpoch, waited)
	return ProducerID{resp.ProducerID, resp.ProducerEpoch}
}

func (s *Client) Add(version int16, id string, p ProducerID, tps ...string) {
	s.T.Helper()
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch = id, p.ID, p.Epoch
	for _, tp := range tps {
		rt := kmsg.NewAddPartitionsToTxnRequestTopic()
		rt.Topic, rt.Partitions = s.Topic(tp), []int32{PartitionOf(tp)}
		req.Topics = append(req.Topics, rt)
	}
	out := Settled(s, func() (string, int16) {
		r := s.Ask(req, version).(*kmsg.AddPartitionsToTxnResponse)
		var parts []string
		code := int16(0)
		for _, rt := range r.Topics {
			for _, rp := range rt.Partitions {
				parts = append(parts, fmt.Sprintf("%s-%d %s", rt.Topic, rp.Partition, ErrName(rp.ErrorCode)))
				code = rp.ErrorCode
			}
		}
		sort.Strings(parts)
		return strings.Join(parts, ", "), code
	})
	s.Note("add v%d %q %s/%d: %s", version, id, s.producerName(p.ID), p.Epoch, out)
}

// Topic and PartitionOf read "name:1"; a name with two underscores is internal.
func (s *Client) Topic(tp string) string {
	name, _, _ := strings.Cut(tp, ":")
	if strings.HasPrefix(name, "__") {
		return name
	}
	return s.Prefix + name
}

func PartitionOf(tp string) int32 {
	_, n, _ := strings.Cut(tp, ":")
	var p int32
	_, _ = fmt.Sscan(n, &p)
	return p
}

func (s *Client) AddBatched(version int16, verifyOnly bool, id string, p ProducerID, tps ...string) {
	s.T.Helper()
	req := kmsg.NewPtrAddPartitionsToTxnRequest()
	tx := kmsg.NewAddPartitionsToTxnRequestTransaction()
	tx.TransactionalID, tx.ProducerID, tx.ProducerEpoch, tx.VerifyOnly = id, p.ID, p.Epoch, verifyOnly
	for _, tp := range tps {
		rt := kmsg.NewAddPartitionsToTxnRequestTransactionTopic()
		rt.Topic, rt.Partitions = s.Topic(tp), []int32{PartitionOf(tp)}
		tx.Topics = append(tx.Topics, rt)
	}
	req.Transactions = append(req.Transactions, tx)
	out := Settled(s, func() (string, int16) {
		r := s.Ask(req, version).(*kmsg.AddPartitionsToTxnResponse)
		parts := []string{ErrName(r.ErrorCode)}
		code := int16(0)
		for _, rx := range r.Transactions {
			parts = append(parts, fmt.Sprintf("%q", rx.TransactionalID))
			for _, rt := range rx.Topics {
				for _, rp := range rt.Partitions {
					parts = append(parts, fmt.Sprintf("%s-%d %s", rt.Topic, rp.Partition, ErrName(rp.ErrorCode)))
					code = rp.ErrorCode
				}
			}
		}
		sort.Strings(parts[1:])
		return strings.Join(parts, ", "), code
	})
	s.Note("add v%d verify only %v %q %s/%d: %s", version, verifyOnly, id, s.producerName(p.ID), p.Epoch, out)
}

func (s *Client) AddOffsets(version int16, id string, p ProducerID, group string) {
	s.T.Helper()
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = id, p.ID, p.Epoch, group
	resp := Settled(s, func() (*kmsg.AddOffsetsToTxnResponse, int16) {
		r := s.Ask(req, version).(*kmsg.AddOffsetsToTxnResponse)
		return r, r.ErrorCode
	})
	s.Note("add offsets v%d %q %s/%d: %s", version, id, s.producerName(p.ID), p.Epoch, ErrName(resp.ErrorCode))
}

func (s *Client) CommitOffset(version int16, id string, p ProducerID, group string, generation int32, tps ...string) {
	s.T.Helper()
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group, req.Generation = id, p.ID, p.Epoch, group, generation
	for _, tp := range tps {
		rt := kmsg.NewTxnOffsetCommitRequestTopic()
		rt.Topic = s.Topic(tp)
		rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		rp.Partition, rp.Offset = PartitionOf(tp), 42
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
	}
	out := Settled(s, func() (string, int16) {
		var parts []string
		code := int16(0)
		for _, rt := range s.Ask(req, version).(*kmsg.TxnOffsetCommitResponse).Topics {
			for _, rp := range rt.Partitions {
				parts = append(parts, fmt.Sprintf("%s-%d %s", rt.Topic, rp.Partition, ErrName(rp.ErrorCode)))
				code = rp.ErrorCode
			}
		}
		sort.Strings(parts)
		return strings.Join(parts, ", "), code
	})
	s.Note("commit offset v%d %q %s/%d generation %d: %s", version, id, s.producerName(p.ID), p.Epoch, generation, out)
}

func (s *Client) FetchOffset(group, tp string, stable bool) {
	s.T.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.RequireStable = group, stable
	rt := kmsg.NewOffsetFetchRequestTopic()
	rt.Topic, rt.Partitions = s.Topic(tp), []int32{PartitionOf(tp)}
	req.Topics = append(req.Topics, rt)
	resp := s.Ask(req, 7).(*kmsg.OffsetFetchResponse)
	rp := resp.Topics[0].Partitions[0]
	s.Note("fetch offset stable %v: %s %d", stable, ErrName(rp.ErrorCode), rp.Offset)
}

func (s *Client) End(version int16, id string, p ProducerID, commit bool) ProducerID {
	s.T.Helper()
	req := kmsg.NewPtrEndTxnRequest()
	req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Commit = id, p.ID, p.Epoch, commit
	resp := Settled(s, func() (*kmsg.EndTxnResponse, int16) {
		r := s.Ask(req, version).(*kmsg.EndTxnResponse)
		return r, r.ErrorCode
	})
	next := ""
	if version >= 5 {
		next = fmt.Sprintf(" %s/%d", s.producerName(resp.ProducerID), resp.ProducerEpoch)
	}
	s.Note("end v%d %q %s/%d commit %v: %s%s", version, id, s.producerName(p.ID), p.Epoch, commit, ErrName(resp.ErrorCode), next)
	return ProducerID{resp.ProducerID, resp.ProducerEpoch}
}

func (s *Client) Produce(version int16, id *string, p ProducerID, sequence int32, transactional bool, tps ...string) {
	s.T.Helper()
	req := kmsg.NewPtrProduceRequest()
	req.TransactionID, req.Acks, req.TimeoutMillis = id, -1, 5000
	for _, tp := range tps {
		rt := kmsg.NewProduceRequestTopic()
		rt.Topic = s.Topic(tp)
		rp := kmsg.NewProduceRequestTopicPartition()
		rp.Partition = PartitionOf(tp)
		rp.Records = protocol.AppendBatch(nil, protocol.BatchParams{
			LeaderEpoch: -1, BaseTimestamp: time.Now().UnixMilli(), Transactional: transactional,
			Producer: &protocol.Producer{ID: p.ID, Epoch: p.Epoch, BaseSequence: sequence},
		}, []protocol.Record{{Key: []byte("k"), Value: []byte("v")}})
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
	}
	out := Settled(s, func() (string, int16) {
		var parts []string
		code := int16(0)
		for _, rt := range s.Ask(req, version).(*kmsg.ProduceResponse).Topics {
			for _, rp := range rt.Partitions {
				message := ""
				if rp.ErrorMessage != nil {
					message = " (" + *rp.ErrorMessage + ")"
				}
				parts = append(parts, fmt.Sprintf("%s-%d %s at %d%s", rt.Topic, rp.Partition, ErrName(rp.ErrorCode), rp.BaseOffset, message))
				code = rp.ErrorCode
			}
		}
		sort.Strings(parts)
		return strings.Join(parts, ", "), code
	})
	name := "no id"
	if id != nil {
		name = fmt.Sprintf("%q", *id)
	}
	kind := ""
	if !transactional {
		kind = " not transactional"
	}
	s.Note("produce v%d %s %s/%d sequence %d%s: %s", version, name, s.producerName(p.ID), p.Epoch, sequence, kind, out)
}

func (s *Client) Markers(version int16, p ProducerID, commit bool, coordinatorEpoch int32, txnVersion int8, tps ...string) {
	s.T.Helper()
	req := kmsg.NewPtrWriteTxnMarkersRequest()
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID, m.ProducerEpoch, m.Committed, m.CoordinatorEpoch, m.TransactionVersion = p.ID, p.Epoch, commit, coordinatorEpoch, txnVersion
	for _, tp := range tps {
		rt := kmsg.NewWriteTxnMarkersRequestMarkerTopic()
		rt.Topic, rt.Partitions = s.Topic(tp), []int32{PartitionOf(tp)}
		m.Topics = append(m.Topics, rt)
	}
	req.Markers = append(req.Markers, m)
	var parts []string
	for _, rm := range s.Ask(req, version).(*kmsg.WriteTxnMarkersResponse).Markers {
		for _, rt := range rm.Topics {
			for _, rp := range rt.Partitions {
				parts = append(parts, fmt.Sprintf("%s-%d %s", rt.Topic, rp.Partition, ErrName(rp.ErrorCode)))
			}
		}
	}
	sort.Strings(parts)
	s.Note("markers v%d %s/%d commit %v coordinator epoch %d version %d: %s", version, s.producerName(p.ID), p.Epoch, commit, coordinatorEpoch, txnVersion, strings.Join(parts, ", "))
}

// Describe waits for the transaction to be in no state that passes.
func (s *Client) Describe(id string) {
	s.T.Helper()
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = []string{id}
	var d kmsg.DescribeTransactionsResponseTransactionState
	for began := time.Now(); ; <-time.After(20 * time.Millisecond) {
		d = s.Ask(req, 0).(*kmsg.DescribeTransactionsResponse).TransactionStates[0]
		if !strings.HasPrefix(d.State, "Prepare") || time.Since(began) > 20*time.Second {
			break
		}
	}
	var tps []string
	for _, t := range d.Topics {
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", t.Topic, p)
			if t.Topic == "__consumer_offsets" {
				name = t.Topic // which partition depends on how many there are
			}
			tps = append(tps, name)
		}
	}
	sort.Strings(tps)
	if d.ErrorCode != 0 {
		s.Note("describe %q: %s", id, ErrName(d.ErrorCode))
		return
	}
	started := "not started"
	if d.StartTimestamp > 0 {
		started = "started"
	}
	s.Note("describe %q: %s %s %s/%d timeout %d %s %v", id, ErrName(d.ErrorCode), d.State, s.producerName(d.ProducerID), d.ProducerEpoch, d.TimeoutMillis, started, tps)
}

func (s *Client) List(version int16, states []string, pids []int64, durationMs int64, pattern *string) {
	s.T.Helper()
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters, req.ProducerIDFilters, req.DurationFilterMillis, req.TransactionalIDPattern = states, pids, durationMs, pattern
	resp := s.Ask(req, version).(*kmsg.ListTransactionsResponse)
	var found []string
	for _, l := range resp.TransactionStates {
		if strings.HasPrefix(l.TransactionalID, s.Prefix) {
			found = append(found, fmt.Sprintf("%s %s %s", l.TransactionalID, s.producerName(l.ProducerID), l.TransactionState))
		}
	}
	sort.Strings(found)
	var p string
	if pattern != nil {
		p = *pattern
	}
	s.Note("list v%d states %v %d ids longer than %d pattern %q: %s unknown %v: %v", version, states, len(pids), durationMs, p, ErrName(resp.ErrorCode), resp.UnknownStateFilters, found)
}

// FetchBounds reads a partition as read_committed and as read_uncommitted.
func (s *Client) FetchBounds(tp string) {
	s.T.Helper()
	for _, isolation := range []int8{0, 1} {
		req := kmsg.NewPtrFetchRequest()
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel, req.SessionEpoch = 0, 0, 1<<20, isolation, -1
		rt := kmsg.NewFetchRequestTopic()
		rt.Topic = s.Topic(tp)
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition, rp.PartitionMaxBytes = PartitionOf(tp), 1<<20
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
		p := s.Ask(req, 11).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		var aborted, batches []string
		for _, a := range p.AbortedTransactions {
			aborted = append(aborted, fmt.Sprintf("%s from %d", s.producerName(a.ProducerID), a.FirstOffset))
		}
		for b, err := range protocol.BatchesOrError(p.RecordBatches) {
			if err != nil {
				s.T.Fatal(err)
			}
			kind := "data"
			if b.IsControl() {
				k, _, err := protocol.ParseControlBatch(b)
				if err != nil {
					s.T.Fatal(err)
				}
				kind = k.String()
			}
			batches = append(batches, fmt.Sprintf("%d:%s %s/%d", b.BaseOffset(), kind, s.producerName(b.ProducerID()), b.ProducerEpoch()))
		}
		s.Note("fetch %s isolation %d: %s high watermark %d last stable %d aborted %v batches %v", tp, isolation, ErrName(p.ErrorCode), p.HighWatermark, p.LastStableOffset, aborted, batches)
	}
}

func (s *Client) Section(title string) { s.Note("\n# %s", title) }

func (s *Client) Topics(names ...string) {
	s.T.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis = 10000
	for _, name := range names {
		rt := kmsg.NewCreateTopicsRequestTopic()
		rt.Topic, rt.NumPartitions, rt.ReplicationFactor = name, 2, 1
		req.Topics = append(req.Topics, rt)
	}
	s.Ask(req, 5)
	for _, kind := range []int8{0, 1} {
		f := kmsg.NewPtrFindCoordinatorRequest()
		f.CoordinatorType, f.CoordinatorKeys = kind, []string{"x"}
		s.Ask(f, 4)
	}
}

func (s *Client) Last(want string) {
	s.T.Helper()
	if got := s.Lines[len(s.Lines)-1]; got != want {
		s.T.Fatalf("got  %s\nwant %s", got, want)
	}
}
