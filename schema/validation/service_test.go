package validation

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/broker/handler"
	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/internal/incident"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/schemacheck"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	responseTime   = 10 * time.Millisecond
	testMemory     = 16 << 20 // leaves 1 MiB for validators
	validatorBytes = 40 << 10
)

// lab is a service with its registry, in which every subject has the same versions.
type lab struct {
	*Service
	t        *testing.T
	settings config.SchemaValidation
	client   string
	backlog  *handler.Backlog

	mu              sync.Mutex
	versions        []schemacheck.Version
	down            bool
	topicID         metadata.ID
	listings, loads int
}

func withLab(t *testing.T, test func(*testing.T, *lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := &lab{t: t, client: "shop", settings: config.SchemaValidation{Key: config.ValidateNone, Value: config.ValidateRecord}}
		l.Service = New(Options{
			Registry: l, MemoryLimit: testMemory, Incidents: incident.NewTally(time.Now, zerolog.Nop()), Log: zerolog.Nop(),
			SchemasTopicID: func() metadata.ID { return l.topicID }, MayReadSubject: func(access.Client, string) bool { return true },
		})
		defer l.Close()
		test(t, l)
	})
}

func (l *lab) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *lab) register() (id int32) {
	l.locked(func() {
		id = int32(len(l.versions) + 1)
		l.versions = append(l.versions, schemacheck.Version{Subject: "t-value", Number: id, ID: id, GUID: fmt.Sprintf("%032x", id)})
	})
	return id
}

// respond reads the registry's state first, so that the response can be outdated when it arrives.
func (l *lab) respond(read func()) (err error) {
	l.locked(func() {
		if read(); l.down {
			err = errors.New("no leader")
		}
	})
	time.Sleep(responseTime)
	return err
}

func (l *lab) ListVersions(_ context.Context, queries []schemacheck.Query) (all []schemacheck.Listing, _ error) {
	err := l.respond(func() {
		l.listings++
		all = slices.Repeat([]schemacheck.Listing{{Digest: uint64(1 + len(l.versions)), Versions: slices.Clone(l.versions)}}, len(queries))
	})
	return all, err
}

func (l *lab) LoadValidator(context.Context, schemacheck.Version) (schemacheck.Validator, error) {
	return wordValidator{}, l.respond(func() { l.loads++ })
}

// wordValidator accepts "ok", and spends the whole budget on "costly".
type wordValidator struct{}

func (wordValidator) Size() int { return validatorBytes }

func (wordValidator) Validate(payload []byte, budget *schemacheck.Budget) error {
	switch {
	case budget.Exhausted() || string(payload) == "costly" && !budget.Spend(1<<30):
		return schemacheck.ErrBudget
	case string(payload) != "ok":
		return &schemacheck.Invalid{Problem: "is not ok"}
	}
	return nil
}

func record(id int32, payload string) protocol.Record {
	return protocol.Record{Value: decode.Join(id, []byte(payload))}
}

// produce does what the handler does.
func (l *lab) produce(topic string, records ...protocol.Record) error {
	payload := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{}, records)).Payload()
	in := l.Inspect(handler.ProducedBatch{Settings: &l.settings, Sender: incident.Incident{Topic: topic, Client: l.client}, Job: &background.Job{}, Backlog: l.backlog})
	err := in.Inspect(payload, int32(len(records)), 0)
	for err == handler.ErrNeedsRegistry && in.Await(l.t.Context()) == nil {
		err = in.Inspect(payload, int32(len(records)), 0)
	}
	in.End(err == nil || in.Rejected())
	clear(payload) // The request's buffer is used again.
	return err
}

// expect takes a part of the error, or "" for success.
func (l *lab) expect(want string, records ...protocol.Record) {
	l.t.Helper()
	if err := l.produce("t", records...); (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		l.t.Fatalf("got %v, want %q", err, want)
	}
}

func (l *lab) counted(outcome, reason string) int64 {
	return l.counts.current()[labels{"t", "shop", outcome, reason}]
}

func TestAResponseThatIsUnderWayCannotReject(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		l.expect("", protocol.Record{}) // requests the first snapshot
		time.Sleep(responseTime / 2)
		l.expect("", record(l.register(), "ok"))
	})
}

func TestUnknownIDsOfManyTopicsShareFewRequests(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		began := time.Now()
		var producers sync.WaitGroup
		for topic := range 50 {
			producers.Go(func() {
				for range 10 {
					if err := l.produce(fmt.Sprint(topic), record(7, "ok")); !strings.Contains(fmt.Sprint(err), "schema id 7") {
						t.Error(err)
					}
				}
			})
		}
		producers.Wait()
		l.Close()
		if took := time.Since(began); l.listings > 1+int(took/(leastPause+responseTime)) || took > 2*time.Second {
			t.Errorf("%d requests in %v", l.listings, took)
		}
	})
}

func TestPipelinedInvalidBatchesShareTheirWait(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		const interval, requests = time.Millisecond, 1000 // much faster than the registry responds
		began, read := time.Now(), uint64(0)
		l.backlog = &handler.Backlog{Received: func() (uint64, uint64) { return read, max(read, min(uint64(time.Since(began)/interval), requests)) }}
		for read = 1; read <= requests; read++ {
			arrival := began.Add(time.Duration(read) * interval)
			time.Sleep(time.Until(arrival))
			l.expect("schema id 1", record(1, "ok"))
			if delay := time.Since(arrival); delay > 10*responseTime {
				t.Fatalf("request %d is delayed by %v", read, delay)
			}
		}
		l.expect("", record(l.register(), "ok"))
	})
}

func TestAReasonHidesALongThatLooksLikeAnID(t *testing.T) {
	withLab(t, func(_ *testing.T, l *lab) {
		l.expect("has an implausible schema id, which", protocol.Record{Value: binary.BigEndian.AppendUint64(nil, 4111111111111111)})
	})
}

func TestOnlyTheFirstSecondOfAnOutageDelaysBatches(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		known := l.register()
		l.expect("", record(known, "ok"))
		time.Sleep(refreshAfter)
		l.locked(func() { l.down = true })
		began := time.Now()
		for _, topic := range []string{"a", "b", "a"} {
			if err := l.produce(topic, record(known, "ok")); err != handler.ErrNeedsRegistry {
				t.Errorf("%s: %v", topic, err)
			}
		}
		l.expect("", record(known, "ok"))
		l.expect("is not ok", record(known+1, "ok"), record(known, "bad"))
		if took := time.Since(began); took != handler.RegistryTimeout {
			t.Errorf("the batches have waited %v", took)
		}
		l.locked(func() { l.down = false })
		time.Sleep(2 * time.Second)
		l.expect("", record(l.register(), "ok"))
	})
}

func TestSnapshotsEnd(t *testing.T) {
	for name, event := range map[string]func(*lab){
		"a new topic for schemas": func(l *lab) { l.topicID[0]++ },
		"a quiet topic":           func(*lab) { time.Sleep(outdatedAfter) },
		"no use":                  func(*lab) { time.Sleep(3 * unusedFor) },
		"a refresh": func(l *lab) {
			time.Sleep(refreshAfter - time.Second)
			l.expect("", record(1, "ok"))
			time.Sleep(2 * responseTime)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withLab(t, func(_ *testing.T, l *lab) {
				l.expect("", record(l.register(), "ok"))
				time.Sleep(time.Second)
				l.locked(func() { l.versions = nil })
				l.expect("", record(1, "ok"))
				event(l)
				l.expect("schema id 1, which is not in the subject t-value", record(1, "ok"))
			})
		})
	}
}

func TestAQuietTopicGetsTheVerdictOfTheNewestSchema(t *testing.T) {
	for _, reports := range []bool{false, true} {
		withLab(t, func(t *testing.T, l *lab) {
			l.settings.Value, l.settings.ReportOnly = config.ValidateJSON, reports
			lenient := schemacheck.Version{Subject: "t-value", Number: 1, ID: 1, Type: "JSON", EncodesPayload: true}
			l.versions = []schemacheck.Version{lenient}
			empty := protocol.Record{Value: []byte("{}")}
			l.expect("", empty)
			time.Sleep(time.Second)
			l.locked(func() {
				l.versions = append(l.versions, schemacheck.Version{Subject: "t-value", Number: 2, ID: 2, Type: "JSON"})
			})
			time.Sleep(20 * time.Second)
			began, err := time.Now(), l.produce("t", empty, empty)
			if (err == nil) != reports || reports && time.Since(began) > 0 {
				t.Errorf("got %v after %v", err, time.Since(began))
			}
			time.Sleep(time.Second)
			if got := l.counted("rejected", "invalid_payload") + l.counted("reported", "invalid_payload"); got != 2 {
				t.Errorf("%d records are invalid: %v", got, l.counts.current())
			}
		})
	}
}

func TestABusyTopicNeverWaitsForItsRefresh(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		r := record(l.register(), "ok")
		l.expect("", r)
		for i := range 300 {
			l.locked(func() { l.down = i > 150 })
			time.Sleep(100 * time.Millisecond)
			began := time.Now()
			if l.expect("", r); time.Since(began) > responseTime*10 {
				t.Fatalf("batch %d has waited %v", i, time.Since(began))
			}
		}
	})
}

func TestAnOldSnapshotServesIfNoNewerOneComes(t *testing.T) {
	for name, c := range map[string]struct {
		reports bool
		payload string
		wait    time.Duration
	}{
		"reject":                {payload: "bad", wait: handler.RegistryTimeout},
		"report":                {reports: true, payload: "bad"},
		"report without a copy": {reports: true, payload: strings.Repeat("x", 600<<10)},
	} {
		t.Run(name, func(t *testing.T) {
			withLab(t, func(t *testing.T, l *lab) {
				id := l.register()
				l.expect("", record(id, "ok"))
				time.Sleep(unusedFor) // simulated time, in which the topic is quiet
				l.locked(func() { l.down = true })
				l.settings.ReportOnly = c.reports
				began := time.Now()
				for range 2 {
					l.expect(map[bool]string{false: "is not ok"}[c.reports], record(id, c.payload))
					l.expect("", record(id, "ok"))
				}
				took := time.Since(began)
				time.Sleep(2 * handler.RegistryTimeout)
				if got := l.counted("rejected", "invalid_payload") + l.counted("reported", "invalid_payload"); got != 2 || took != c.wait {
					t.Errorf("the batches have waited %v, and the counts are %v", took, l.counts.current())
				}
			})
		})
	}
}

func TestTheLastHeaderCounts(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		own := l.register()
		with := func(payload string, ids ...int32) protocol.Record {
			r := protocol.Record{Value: []byte(payload)}
			for _, id := range ids {
				r.Headers = append(r.Headers, protocol.RecordHeader{Key: []byte(decode.ValueHeader), Value: decode.Join(id, nil)})
			}
			return r
		}
		l.expect("", with("ok", own, own), with("ok", 9, own))
		l.expect("is not ok", with("bad", 9, own))
		l.expect("schema id 9", with("ok", own, 9))
		if got := l.counted("in_doubt", "several_headers"); got != 1 {
			t.Errorf("%d records are in doubt", got)
		}
	})
}

func TestOnlyAKeyMayEndWithAWindow(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		l.settings.Key = config.ValidateRecord
		id, at := l.register(), string(binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixMilli())))
		key := func(payload string) protocol.Record {
			return protocol.Record{Key: record(id, payload).Value, TimestampDelta: time.Now().UnixMilli()}
		}
		l.expect("", key("ok"), key("ok"+at), key("ok"+at+at))
		for _, payload := range []string{"bad" + at, "ok" + at[1:], "ok" + at + at + at, "ok12345678", "ok12345678" + at, at} {
			l.expect("is not ok", key(payload))
		}
		l.expect("is not ok", record(id, "ok"+at))
		if got := l.counted("in_doubt", "windowed_key"); got != 2 {
			t.Errorf("%d records are in doubt", got)
		}
	})
}

func TestAWindowIsNearItsRecordsTimestamp(t *testing.T) {
	year := func(y int) int64 { return time.Date(y, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli() }
	at := func(y int) string { return string(binary.BigEndian.AppendUint64(nil, uint64(year(y)))) }
	double := func(f float64) string { return string(binary.LittleEndian.AppendUint64(nil, math.Float64bits(f))) }
	for name, c := range map[string]struct {
		recordYear int
		suffix     string
		isWindow   bool
	}{
		"a copy with a new timestamp": {2027, at(2010), true},
		"historical events":           {1985, at(1985), true},
		"a long session":              {2027, at(2030) + at(2020), true},
		"a session at the epoch":      {1970, at(1970) + at(1970), true},
		"an unlimited window":         {2027, at(1970), true},
		"the distant past":            {2027, at(2000), false},
		"the distant future":          {2027, at(2050), false},
		"a round double":              {2027, double(100), false},
		"a double from a float":       {2027, double(float64(float32(19.99))), false},
		"two doubles":                 {2027, double(1) + double(-2.5), false},
		"two zeros":                   {2027, double(0) + double(0), false},
		"a zero before a window":      {2027, double(0) + at(2027), false},
		"a zero after a window":       {2027, at(2027) + double(0), false},
	} {
		t.Run(name, func(t *testing.T) {
			withLab(t, func(t *testing.T, l *lab) {
				l.settings.Key = config.ValidateRecord
				r := protocol.Record{Key: record(l.register(), "ok"+c.suffix).Value, TimestampDelta: year(c.recordYear)}
				if err := l.produce("t", r); (err == nil) != c.isWindow {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}

func TestReportsCountEveryRecordWithoutWaiting(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		l.settings.ReportOnly = true
		began := time.Now()
		for range 10 {
			id := l.register()
			l.expect("", record(id, "ok"), record(id, "bad"), record(99, "ok"), record(99, "ok"))
		}
		if took := time.Since(began); took > 0 {
			t.Errorf("the batches have waited %v", took)
		}
		time.Sleep(time.Second)
		all := l.counts.current()
		if len(all) != 3 || all[labels{topic: "t"}] != 10 || l.counted("reported", "invalid_payload") != 10 || l.counted("reported", "unknown_schema_id") != 20 {
			t.Errorf("the counts are %v", all)
		}
		if found := l.o.Incidents.Recent(); len(found) != 1 || found[0].Count != 30 {
			t.Errorf("the incidents are %+v", found)
		}
	})
}

func TestReportsWithoutARegistryAreBoundedAndInDoubt(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		l.settings.ReportOnly, l.down = true, true
		for range 20 {
			l.expect("", record(1, strings.Repeat("x", 100<<10)))
		}
		if got := l.counted("in_doubt", "registry_unavailable"); got != 16 {
			t.Errorf("%d batches were not kept, but only four fit into the topic's share", got)
		}
		time.Sleep(deferredTimeout)
		synctest.Wait()
		if got := l.counted("in_doubt", "registry_unavailable"); got != 20 || l.deferred.total != 0 {
			t.Errorf("%d records are in doubt, and %d bytes are still kept", got, l.deferred.total)
		}
	})
}

func TestVersionsAreParsedOnFirstUseWithinTheCache(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		var all []protocol.Record
		for range 100 {
			all = append(all, record(l.register(), "ok"))
		}
		l.expect("", all[0], all[1], all[0])
		l.expect("", all[1])
		if l.loads != 2 {
			t.Errorf("%d loads for two versions", l.loads)
		}
		for batch := range slices.Chunk(all, 20) {
			l.expect("", batch...)
		}
		if got := l.counted("in_doubt", "unusable_schema"); got > 0 || len(l.validators.entries)*validatorBytes > l.validators.limit {
			t.Errorf("%d records are in doubt, and the cache has %d versions", got, len(l.validators.entries))
		}
		l.expect("", all...)
		if l.counted("in_doubt", "unusable_schema") == 0 {
			t.Error("one batch has kept four times the cache's memory")
		}
	})
}

func TestAnExhaustedBudgetStillChecksIDs(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		id := l.register()
		l.expect("", record(id, "costly"), record(id, "bad"))
		l.expect("schema id 9", record(id, "costly"), record(9, "ok"))
		l.expect("is not ok", record(id, "bad"))
		if got := l.counted("in_doubt", "over_budget"); got != 2 {
			t.Errorf("%d records are in doubt", got)
		}
	})
}

func TestAnExhaustedBudgetStillChecksPlainJSON(t *testing.T) {
	withLab(t, func(_ *testing.T, l *lab) {
		l.settings.Value = config.ValidateJSON
		l.versions = []schemacheck.Version{{Subject: "a", ID: 1, Type: "JSON"}, {Subject: "b", ID: 2, Type: "JSON"}}
		l.expect("is not ok", protocol.Record{Value: []byte("{}")})
		l.expect("is not JSON", protocol.Record{Value: []byte("costly")})
	})
}

func TestClientsCannotFloodTheMetric(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		for i := range 2 * mostNamedSeries {
			l.client = "\xffshop" + string(rune('一'+i))
			l.expect("no schema id", protocol.Record{Value: []byte{}})
		}
		if got := len(l.counts.current()); got != mostNamedSeries+1 {
			t.Errorf("%d series", got)
		}
		time.Sleep(2 * unusedFor)
		if got := len(l.counts.current()); got != 0 {
			t.Errorf("%d series remain", got)
		}
	})
}

func TestAllocationsDoNotGrowWithRecords(t *testing.T) {
	withLab(t, func(t *testing.T, l *lab) {
		r := record(l.register(), "ok")
		r.Headers = []protocol.RecordHeader{{Key: []byte("trace"), Value: []byte("1")}}
		l.expect("", r)
		payload := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{}, slices.Repeat([]protocol.Record{r}, 100))).Payload()
		batch := handler.ProducedBatch{Settings: &l.settings, Sender: incident.Incident{Topic: "t"}, Job: &background.Job{}}
		allocations := testing.AllocsPerRun(100, func() {
			in := l.Inspect(batch)
			in.End(in.Inspect(payload, 100, 0) == nil)
		})
		if allocations > 2 && !testutil.Race {
			t.Errorf("%v allocations for a batch", allocations)
		}
	})
}

// FuzzSchemaID wants the console's decoder to find the same schema and payload in each accepted record.
func FuzzSchemaID(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x01ok"), []byte{})
	f.Add([]byte("ok"), []byte("\x01"+strings.Repeat("\x00", 15)+"\x01"))
	f.Fuzz(func(t *testing.T, value, header []byte) {
		withLab(t, func(t *testing.T, l *lab) {
			l.register()
			r := protocol.Record{Value: append([]byte{}, value...)}
			if len(header) > 0 {
				r.Headers = []protocol.RecordHeader{{Key: []byte(decode.ValueHeader), Value: header}}
			} else {
				header, value = value, nil // The decoder reads a GUID only from a header.
			}
			id, payload, _ := decode.Split(value, header)
			isRight := strings.TrimLeft(id.String(), "0-") == "1" && strings.HasSuffix(string(payload), "ok")
			if l.produce("t", r) == nil && l.counted("in_doubt", "over_budget") == 0 && !isRight {
				t.Errorf("accepted, but the decoder finds the id %v and the payload %q", id, payload)
			}
		})
	})
}
