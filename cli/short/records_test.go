package short_test

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// recordStep is a command line with its input, its exact output, and parts of its standard error and of its error.
type recordStep struct{ line, in, out, says, err string }

func runRecordSteps(t *testing.T, b broker, steps ...recordStep) {
	t.Helper()
	for _, step := range steps {
		out, says, err := run(t, b.Addr(), step.in, step.line+" -X schema.registry.url="+b.SchemaRegistryURL())
		if out != step.out || !strings.Contains(says, step.says) || (err == nil) != (step.err == "") || !strings.Contains(fmt.Sprint(err), step.err) {
			t.Errorf("%s\nprinted %q\nwant    %q\nsaid %q, want %q\nerror %v, want %q", step.line, out, step.out, says, step.says, err, step.err)
		}
	}
}

func recordClient(t *testing.T, b broker, opts ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := newClient(t, append(opts, kgo.SeedBrokers(b.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// The command reuses the buffer of a written line, so the input is larger than what the client keeps unacknowledged.
func TestLinesOfAllSizesKeepTheirContent(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		var lines strings.Builder
		for i := range testutil.Size(5000, 30_000) {
			size := []int{0, 7, 300, 1}[i%4]
			if i%1000 == 2 {
				size = 70_000 // more than one read
			}
			fmt.Fprintf(&lines, "%d\t%s\n", i, strings.Repeat(string(rune('a'+i%26)), size))
		}
		must(t, b.Addr(), lines.String(), `produce t -k \t`)
		if must(t, b.Addr(), "", "consume t -k") != lines.String() {
			t.Error("the records differ from the lines")
		}
	})
}

// TestRoundTripKeepsRecords writes and reads with another client, so that faults of the two commands cannot cancel out.
func TestRoundTripKeepsRecords(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	data := rapid.OneOf(
		rapid.SampledFrom([][]byte{nil, {}, []byte("null"), []byte("{ \"a\": 1.0 }\r\n"), bytes.Repeat([]byte{1}, 20<<10)}),
		rapid.SliceOf(rapid.Byte()),
		rapid.Map(rapid.String(), func(s string) []byte { return []byte(s) }),
	)
	header := rapid.Custom(func(t *rapid.T) kgo.RecordHeader {
		return kgo.RecordHeader{Key: rapid.SampledFrom([]string{"", "trace", "ä\n", "\xff"}).Draw(t, "key"), Value: data.Draw(t, "value")}
	})
	record := rapid.Custom(func(t *rapid.T) *kgo.Record {
		return &kgo.Record{
			Key: data.Draw(t, "key"), Value: data.Draw(t, "value"), Headers: rapid.SliceOfN(header, 0, 4).Draw(t, "headers"),
			Partition: rapid.Int32Range(0, 1).Draw(t, "partition"), Timestamp: time.UnixMilli(rapid.Int64Range(-1, 1.7e12).Draw(t, "time")),
		}
	})
	contents := func(records []*kgo.Record) (byPartition [2][]any) {
		for _, r := range records {
			byPartition[r.Partition] = append(byPartition[r.Partition], r.Key, r.Value, r.Timestamp.UnixMilli(), append([]kgo.RecordHeader{}, r.Headers...))
		}
		return byPartition
	}
	round := 0
	rapid.Check(t, func(rt *rapid.T) {
		written := rapid.SliceOfN(record, 1, testutil.Size(4, 12)).Draw(rt, "records")
		round++
		source, target := fmt.Sprint("source", round), fmt.Sprint("target", round)
		b.CreateTopic(source, 2)
		b.CreateTopic(target, 2)
		client := recordClient(t, b, kgo.DefaultProduceTopic(source), kgo.ConsumeTopics(target))
		defer client.Close()
		if err := client.ProduceSync(t.Context(), written...).FirstErr(); err != nil {
			rt.Fatal(err)
		}
		exported := must(t, b.Addr(), "", "consume -o json "+source)
		if _, says, err := run(t, b.Addr(), exported, "produce --input json --keep-partitions "+target); err != nil || !strings.HasPrefix(says, fmt.Sprint(len(written), " record")) {
			rt.Fatal(says, err)
		}
		var copied []*kgo.Record
		for len(copied) < len(written) {
			copied = append(copied, client.PollFetches(t.Context()).Records()...)
		}
		if got, want := contents(copied), contents(written); !reflect.DeepEqual(got, want) {
			rt.Fatalf("got %#v\nwant %#v", got, want)
		}
	})
}

func TestConsumeSelectsPartitionsAndRanges(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("t", 3)
		var in string
		for day := 1; day <= 8; day++ {
			in += fmt.Sprintf(`{"partition":%d,"time":"2020-01-0%dT00:00:00Z","value":%[2]d}`, day%2, day)
		}
		runRecordSteps(t, b, []recordStep{
			{line: "produce t -i json --keep-partitions", in: in, says: "8 records"},
			{line: "consume t -p 1,2", out: "1\n3\n5\n7\n"},
			{line: "consume t -p 0 --from 1 --to 3", out: "4\n6\n"},
			{line: "consume t -p 0 --from -3 --to -2", out: "4\n"},
			{line: "consume t -p 0 --from 3 --to 99", out: "8\n"},
			{line: "consume t --from 2020-01-03T00:00:00Z --to 2020-01-04T00:00:00Z", out: "3\n"},
			{line: "consume t --from 2020-01-08T00:00:00Z --to 1h", out: "8\n"},
			{line: "consume t --to 0"},
			{line: "consume t -p 3", err: "t has no partition 3"},
			{line: "consume t --from 1h --to 2h", err: "--from 1h is after --to 2h"},
			{line: "consume t --to 1 -f", err: "either -f or --to"},
			{line: "consume t -p 0 -g clerks", err: "do not work in the consumer group clerks"},
		}...)
	})
}

func TestProduceReadsSavedFiles(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const array = "[\r\n  {\"key\": \"k\",\r\n   \"value\": \"Köln\"}\r\n]\r\n\r\n"
		utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(array)
		runRecordSteps(t, startBroker(t), []recordStep{
			{line: "produce t -i json", in: "\ufeff" + array},
			{line: "produce t -i json", in: utf16},
			{line: "produce t -k :", in: "\ufeffk:Köln\r\n\r\n"},
			{line: "produce t -i json", in: "\n", says: "0 records written"},
			{line: "produce t -i json --dry-run", in: array, says: "1 record would be written"},
			{line: "consume t -k", out: strings.Repeat("k\tKöln\n", 3)},
		}...)
	})
}

func TestProduceStopsAtBadInput(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("t", 1, "max.message.bytes=1000")
		const good = `{"partition":0,"offset":5,"value":"a"}` + "\n"
		for bad, want := range map[string]string{
			`{"valu":1}`:                "line 2: valu: unknown field",
			`{"value":1}`:               "line 2: partition: the field is missing",
			`{"partition":1,"value":1}`: "line 2: partition: t has no partition 1",
			`{"partition":0,"value":1,"time":1700000000000000}`:           "line 2: time: the year",
			`{"partition":0,"value":{},"valueSchema":"1"}`:                "line 2: value: the decoded value was edited",
			`{"partition":0,"value":"` + strings.Repeat("x", 2000) + `"}`: "line 2: ",
			`{"value":"` + strings.Repeat("x", 9<<20):                     "max.request.size raises the limit",
		} {
			runRecordSteps(t, b, recordStep{line: "produce t -i json --keep-partitions", in: good + bad + "\n" + good, says: "1 record written", err: want})
		}
	})
}

func TestLikelyMistakesAreNamed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const oneTombstone = `{"value":null} {"value":null,"valueBase64":"/w=="} {"value":""}`
		large := `{"value":"` + strings.Repeat("x", 2<<20) + `"}`
		runRecordSteps(t, startBroker(t), []recordStep{
			{line: "produce t -i json --dry-run", in: oneTombstone, says: "3 records would be written to t, including 1 with a null value"},
			{line: "produce t -i json", in: oneTombstone, says: "3 records written to t, including 1 with a null value"},
			{line: "consume t --from 1700000000000", says: "--from 1700000000000 is an offset; if you mean a time, write 2023-11-14T22:13:20Z"},
			{line: "consume t --from end --to 1700000000001", says: "write 2023-11-14T22:13:20.001Z"},
			{line: "produce t -i json " + schemaFiles + "person.json", err: "to read the file, write < " + schemaFiles},
			{line: "produce t -i json", in: large, err: "-X max.request.size"},
			{line: "produce t -i json -z gzip -X max.request.size=3000000", in: large, says: "1 record written to t\n"},
		}...)
	})
}

func TestAbortedRecordsAreNotReplayedSilently(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("source", 1)
		client := recordClient(t, b, kgo.TransactionalID("pay"), kgo.DefaultProduceTopic("source"))
		for _, err := range []error{client.BeginTransaction(), client.ProduceSync(t.Context(), kgo.StringRecord("void")).FirstErr(), client.EndTransaction(t.Context(), kgo.TryAbort)} {
			if err != nil {
				t.Fatal(err)
			}
		}
		uncommitted := must(t, b.Addr(), "", "consume source -o json -X isolation.level=read_uncommitted")
		runRecordSteps(t, b, []recordStep{
			{line: "consume source -o json"},
			{line: "produce t -i json", in: uncommitted, says: "0 records written", err: "line 1: transaction: the record may have been aborted"},
			{line: "produce t -i json", in: `{"value":"no","transaction":"aborted"} {"value":"yes"}`, says: "1 record of aborted transactions skipped"},
			{line: "produce t -i json --include-aborted", in: uncommitted},
			{line: "consume t", out: "yes\nvoid\n"},
		}...)
	})
}
