package cluster

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// recording is what one Apache Kafka with an authorizer answered to survey. Its users were a super
// user, and a reader with READ on "orders" and DESCRIBE on "seen".
type recording struct {
	// Topics are orders, seen, hidden, and one that was deleted.
	Topics []string
	// Answers are by requestKey; null stands for one that never came.
	Answers map[string][]byte
	Survey  []string
}

// requestKey leaves out the tagged field that asks for predecessors, which Kafka skips.
func requestKey(key, version int16, body []byte) string {
	onlyThatField := append(binary.AppendUvarint([]byte{1}, tagged.Predecessor), 0)
	if rest, found := bytes.CutSuffix(body, onlyThatField); found {
		body = slices.Concat(rest, []byte{0})
	}
	return fmt.Sprintf("%d v%d %x", key, version, body)
}

func (r *recording) ids() (ids []metadata.ID) {
	for _, text := range r.Topics {
		ids = append(ids, must(metadata.ParseID(text)))
	}
	return ids
}

func recordings() map[string]*recording {
	all := map[string]*recording{}
	for _, file := range must(filepath.Glob("testdata/kafka-*.json")) {
		r := &recording{}
		must(0, json.Unmarshal(must(os.ReadFile(file)), r))
		all[filepath.Base(file)] = r
	}
	return all
}

// brief is the kind of an error.
func brief(err error) string {
	var code *kerr.Error
	switch {
	case errors.As(err, &code):
		return code.Message
	case errors.Is(err, context.DeadlineExceeded):
		return "no answer"
	case err == nil:
		return "ok"
	}
	return err.Error()
}

// survey asks every question, and tells the results in lines.
func survey(ctx context.Context, s *source.Source, ids []metadata.ID) (lines []string) {
	say := func(format string, args ...any) {
		for i, arg := range args {
			if err, ok := arg.(error); ok || arg == nil {
				args[i] = brief(err)
			}
		}
		lines = append(lines, fmt.Sprintf(format, args...))
	}
	release, err := s.Release(ctx)
	say("release: %s, %v", release, err)
	if v, err := s.Refresh(ctx); err != nil {
		say("refresh: %v", err)
	} else if t := v.Topics["orders"]; t != nil {
		say("brokers %v, %d topics, orders %+v", v.Brokers, len(v.Topics), t.Partitions)
	}
	id := metadata.PartitionID{Topic: ids[0]}
	l := s.Leader(1, "copier")
	defer l.Close()
	for _, req := range []*replication.FetchRequest{readFrom(id, 1, -1), readFrom(id, 0, -1), readFrom(id, 9, 0), readFrom(id, 6, 5), readFrom(metadata.PartitionID{Topic: ids[3]}, 0, -1)} {
		var resp replication.FetchResponse
		err := l.Fetch(ctx, req, &resp)
		say("fetch from %d after epoch %d: %v, %v, session %t", req.Partitions[0].Offset, req.Partitions[0].LastEpoch, err, resp.Err, resp.SessionID != 0)
		for _, p := range resp.Partitions {
			say("  %v, %d to %d, %d bytes, diverging %v", p.Err, p.LogStart, p.HighWatermark, len(p.Records), p.Diverging)
		}
	}
	start, end, err := l.Bounds(ctx, replication.BoundsRequest{Topic: "orders", LeaderEpoch: 1000})
	say("bounds: %d to %d, %v", start, end, err)
	e := s.Ends(ctx, []metadata.PartitionID{id, {Topic: ids[0], Partition: 1}})[id]
	say("ends: %d to %d, %v", e.Start, e.End, e.Err)
	b, err := s.Read(ctx, id, 1, 1<<20)
	say("read: %d bytes, aborted %v, %d, %d, %d, %v", len(b.Bytes), b.Aborted, b.Start, b.LastStable, b.End, err)
	readable := s.Readable(ctx, ids)
	gone, err := s.Deleted(ctx, ids)
	say("deleted: %v", err)
	for i, name := range []string{"orders", "seen", "hidden", "gone"} {
		say("%s: readable %v, deleted %t", name, readable[ids[i]], slices.Contains(gone, ids[i]))
	}
	configs, err := s.Configs(ctx, []string{"orders", "gone"})
	c := configs["orders"]
	say("configs: %v; orders %v %v %v %v; gone %v", err, c.Err, c.Values["retention.ms"], c.Values["segment.bytes"], c.Values["cleanup.policy"], configs["gone"].Err)
	acls, err := s.ACLs(ctx)
	say("ACLs: %v, %v", acls, err)
	users, err := userNames(ctx, s)
	say("users: %v, %v", users, err)
	quotas, err := s.Quotas(ctx)
	say("quotas: %s, %v", must(json.Marshal(quotas)), err)
	groups, err := s.Offsets(ctx)
	var offsets []string
	for _, g := range groups {
		offsets = append(offsets, fmt.Sprintf("{%s %v %v}", g.Group, g.Share, g.Offsets))
	}
	say("offsets: %v, %v", offsets, err)
	return lines
}

func TestAnswersOfApacheKafka(t *testing.T) {
	all := recordings()
	if len(all) == 0 {
		t.Fatal("no recordings")
	}
	for name, r := range all {
		synctest.Test(t, func(t *testing.T) {
			s := openSource(t, source.Options{Servers: []string{"kafka:9092"}, Dial: everywhere(func(key, version int16, body []byte) []byte {
				answer, ok := r.Answers[requestKey(key, version, body)]
				if !ok {
					t.Errorf("%s: Kafka was never asked %s", name, requestKey(key, version, body))
				}
				return answer
			})})
			if got := survey(t.Context(), s, r.ids()); !slices.Equal(got, r.Survey) {
				t.Errorf("%s:\n got %q\nwant %q", name, got, r.Survey)
			}
		})
	}
}

// FuzzAnswer damages Kafka's answers to one API. Every question has to end, without a panic.
func FuzzAnswer(f *testing.F) {
	r := recordings()["kafka-4.4.0-admin.json"]
	for request, answer := range r.Answers {
		var key int16
		must(fmt.Sscan(request, &key))
		f.Add(key, answer)
		f.Add(key, append(answer[:len(answer)-1:len(answer)-1], 0xff, 0xff, 0xff, 0xff, 0x0f)) // 2^32-1 tagged fields
	}
	f.Fuzz(func(t *testing.T, damaged int16, answer []byte) {
		synctest.Test(t, func(t *testing.T) {
			s := openSource(t, source.Options{Servers: []string{"kafka:9092"}, Dial: everywhere(func(key, version int16, body []byte) []byte {
				if key == damaged {
					return answer
				}
				return r.Answers[requestKey(key, version, body)]
			})})
			survey(t.Context(), s, r.ids())
			if v := s.View(); v != nil && len(v.ByID) != len(v.Topics) {
				t.Errorf("%d names for %d ids", len(v.Topics), len(v.ByID))
			}
		})
	})
}

// JSON has no such numbers, so the call that carries the source's ACLs and quotas to the controller would fail as a whole.
func TestQuotasThatAreNotFiniteAreLeftOut(t *testing.T) {
	r := recordings()["kafka-4.4.0-admin.json"]
	entry := kmsg.DescribeClientQuotasResponseEntry{
		Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "user"}},
		Values: []kmsg.DescribeClientQuotasResponseEntryValue{
			{Key: metadata.QuotaRequestPercent, Value: math.Inf(1)}, {Key: metadata.QuotaMutations, Value: math.NaN()}, {Key: metadata.QuotaProducerBytes, Value: 5},
		},
	}
	synctest.Test(t, func(t *testing.T) {
		s := openSource(t, source.Options{Servers: []string{"kafka:9092"}, Dial: everywhere(func(key, version int16, body []byte) []byte {
			if key == kmsg.DescribeClientQuotas.Int16() {
				return (&kmsg.DescribeClientQuotasResponse{Version: version, Entries: []kmsg.DescribeClientQuotasResponseEntry{entry}}).AppendTo([]byte{0}) // the header has no tags
			}
			return r.Answers[requestKey(key, version, body)]
		})})
		if got := must(s.Quotas(t.Context())); len(got) != 1 || !slices.Equal(got[0].Ops, []metadata.QuotaOp{{Key: metadata.QuotaProducerBytes, Value: 5}}) {
			t.Errorf("quotas %v, want only the finite one", got)
		}
	})
}
