package short_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"
	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func targetOptions(b broker) string {
	return " --target-brokers " + b.Addr() + " --target-registry " + b.SchemaRegistryURL()
}

// TestCopyKeepsRecords writes and reads with another client.
func TestCopyKeepsRecords(t *testing.T) {
	testutil.OnlyInFull(t, "each case creates two topics and copies records of up to 600 KB")
	t.Parallel()
	source, target := brokertest.Start(t), brokertest.Start(t)
	data := rapid.OneOf(rapid.SampledFrom([][]byte{nil, {}, []byte("a"), []byte("\x00\x00\x00\x00\x01b"), bytes.Repeat([]byte{1}, 600<<10)}), rapid.SliceOf(rapid.Byte()))
	small := data.Filter(func(b []byte) bool { return len(b) < 1000 })
	header := rapid.Custom(func(t *rapid.T) kgo.RecordHeader {
		return kgo.RecordHeader{Key: rapid.SampledFrom([]string{"", "trace", "\xff"}).Draw(t, "key"), Value: small.Draw(t, "value")}
	})
	record := rapid.Custom(func(t *rapid.T) *kgo.Record {
		return &kgo.Record{
			Key: small.Draw(t, "key"), Value: data.Draw(t, "value"), Headers: rapid.SliceOfN(header, 0, 3).Draw(t, "headers"),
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
		written := rapid.SliceOfN(record, 1, 12).Draw(rt, "records")
		round++
		topic := fmt.Sprint("t", round)
		source.CreateTopic(topic, 2, "retention.ms=-1")
		writer, reader := recordClient(t, source, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0)), recordClient(t, target)
		defer writer.Close()
		defer reader.Close()
		if err := writer.ProduceSync(t.Context(), written...).FirstErr(); err != nil {
			rt.Fatal(err)
		}
		line := fmt.Sprintf("copy %s %[1]s --registry %s%s", topic, source.SchemaRegistryURL(), targetOptions(target))
		if slices.ContainsFunc(written, func(r *kgo.Record) bool { return len(r.Value) >= 5 && r.Value[0] == 0 }) {
			line += " --schemas none" // such a value may come first
		}
		if _, says, err := run(t, source.Addr(), "", line); err != nil || !strings.Contains(says, fmt.Sprint("\n", len(written), " record")) {
			rt.Fatal(says, err)
		}
		reader.AddConsumeTopics(topic)
		var copied []*kgo.Record
		for len(copied) < len(written) {
			copied = append(copied, reader.PollFetches(t.Context()).Records()...)
		}
		if !reflect.DeepEqual(contents(copied), contents(written)) {
			rt.Fatal("the copy differs")
		}
	})
}

func TestCopySelectsAndChangesRecords(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("t", 1, "cleanup.policy=compact", "delete.retention.ms=5000")
		b.CreateTopic("stamped", 1, "message.timestamp.type=LogAppendTime")
		b.CreateTopic("brief", 1, "retention.ms=3600000")
		must(t, b.Addr(), `{"key":"a","value":"0","time":"2020-01-01T00:00:00Z"}`, "produce t -i json")
		must(t, b.Addr(), "", "produce t -k : -H attempts=3 -H trace=7 b:1 a:2 c:3")
		runRecordSteps(t, b, []recordStep{
			{line: "copy t all", says: "created all with 1 partition, cleanup.policy=compact, delete.retention.ms=5000\n4 records written to all\n"},
			{line: "copy t range --from 1 --to 3"},
			{line: "copy t range --key a --append"},
			{line: "copy t range --from -2 -n 1 --append"},
			{line: "consume range", out: "1\n2\n0\n2\n2\n"},
			{line: "copy t headers --from 3 --drop-header attempts -H replayed=yes"},
			{line: "copy t range --from end --append", says: "0 records written to range"},
			{line: "copy t range --key z --append", err: `found no record with the key "z"`},
			{line: "copy t range --from 1700000000000", err: "if you mean a time"},
			{line: "copy t range -p 1", err: "t has no partition 1"},
			{line: "copy t t", err: "it is the source itself"},
			{line: "copy t t --to 2", err: "it is the source itself"},
			{line: "copy t t -f --allow same-topic", err: "would never end"},
			{line: "copy missing range", err: "there is no topic missing"},
			{line: "copy t stamped", err: "add --new-timestamps"},
			{line: "copy t stamped --new-timestamps", says: "4 records"},
			{line: "copy t brief", err: "t-0 has records that are older than the 60m"},
			{line: "copy t brief --key a", says: "0 records", err: "offset 0 of t-0: time: the record is of 2020"},
			{line: "copy t brief --from 1", says: "3 records"},
			{line: "copy t brief --new-timestamps --append", says: "4 records"},
			{line: "copy t brief --allow expired --append", says: "4 records"},
			{line: "copy t new --allow unordered", err: "choose from expired"},
			{line: "copy t new -z rar", err: "Unknown compression"},
			{line: "copy t new --rate 0", err: "--rate is a number"},
			{line: "copy t new -g replay", err: "-g creates none"},
			{line: "copy t new --target-brokers=", err: "--target-brokers is empty"},
			{line: "consume new", err: "there is no topic new"},
			{line: "copy t t --allow same-topic", says: "4 records"},
		}...)
		if out := must(t, b.Addr(), "", "consume headers -o json"); !strings.Contains(out, `"headers":[{"key":"trace","value":"7"},{"key":"replayed","value":"yes"}]`) {
			t.Error(out)
		}
	})
}

func TestCopyTakesNoTargetFromTheEnvironment(t *testing.T) {
	b := brokertest.Start(t)
	t.Setenv(short.BrokersVariable, b.Addr())
	must(t, b.Addr(), "", "produce t a")
	runRecordSteps(t, b, recordStep{line: "copy t u --target-set client.id=x", err: "name its brokers with --target-cluster"})
}

func TestCopyKeepsEachKeyInOnePartition(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		var keys string
		for i := range 40 {
			keys += fmt.Sprintf("c%d:v\n", i)
		}
		fill := func(topic string, partitions int, partitioner string) {
			b.CreateTopic(topic, partitions)
			if partitioner != "" {
				must(t, b.Addr(), keys, "produce -k : --partitioner "+partitioner+" "+topic)
			}
		}
		places := func(topic string) []string {
			return slices.Compact(slices.Sorted(strings.Lines(must(t, b.Addr(), "", "consume --format {{.Key}}:{{.Partition}} "+topic))))
		}
		fill("crc", 3, "consistent_random")
		fill("single", 1, "murmur2")
		fill("grown", 2, "murmur2")
		must(t, b.Addr(), "", "topic alter grown -p 3")
		must(t, b.Addr(), strings.Repeat(keys, 12), "produce grown -k :") // the latest keys hide the older ones
		cases := []struct {
			source           string
			partitions       int
			has, flags, want string
		}{
			{"crc", 3, "", "", "consistent_random"},
			{"crc", 5, "", "", "consistent_random"},
			{"crc", 3, "fnv1a", "", "fnv1a"},
			{"crc", 5, "", "--partitioner murmur2", "murmur2"},
			{"single", 4, "consistent", "", "consistent"},
			{"single", 4, "", "--partitioner consistent", "consistent"},
			{"grown", 4, "", "--partitioner murmur2", "murmur2"},
		}
		for i, c := range cases[:testutil.Size(3, len(cases))] {
			target, model := fmt.Sprint("target", i), fmt.Sprint("model", i)
			fill(target, c.partitions, c.has)
			fill(model, c.partitions, c.want)
			must(t, b.Addr(), "", fmt.Sprintf("copy %s %s %s --append", c.source, target, c.flags))
			if got, want := places(target), places(model); !slices.Equal(got, want) {
				t.Errorf("%v: the keys are in %q, want %q", c, got, want)
			}
		}
		// The latest records of the source have no keys, so they fit any hash.
		fill("of-java", 3, "murmur2")
		want := places("of-java")
		for p := range 3 {
			must(t, b.Addr(), strings.Repeat("v\n", 100), fmt.Sprint("produce crc -p ", p))
		}
		must(t, b.Addr(), "", "copy crc of-java --to -100 --append")
		if got := places("of-java"); !slices.Equal(got, want) {
			t.Errorf("the keys are in %q, want %q", got, want)
		}
		fill("two", 2, "")
		fill("mixed", 3, "murmur2")
		must(t, b.Addr(), keys, "produce mixed -k : --partitioner fnv1a")
		runRecordSteps(t, b, []recordStep{
			{line: "copy single two", err: "several partitioners fit"},
			{line: "copy grown two", err: "could end with an older value"},
			{line: "copy crc mixed --to -100 --append", says: "0 records", err: "it is unknown where this key belongs"},
			{line: "copy crc two --keep-partitions", err: "two has no partition 2"},
			{line: "copy crc mixed --to -100 --keep-partitions --append", says: "40 records"},
		}...)
	})
}

func TestCopyCommitsOnlyWhatTheTargetHas(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("dead", 2)
		b.CreateTopic("jobs", 2, "max.message.bytes=1000")
		large := strings.Repeat("x", 2000)
		must(t, b.Addr(), "", "produce dead -p 1 a b "+large+" c")
		const line = "copy dead jobs -g replay"
		runRecordSteps(t, b, recordStep{line: line, says: "2 records written", err: "offset 2 of dead-1"})
		wantPrinted(t, b.Addr(), "group lag replay", `dead +1 +2 +4 +2 `)
		must(t, b.Addr(), "", "topic alter jobs -c max.message.bytes=10000")
		runRecordSteps(t, b, []recordStep{
			{line: line + " -n 1", says: "1 record written"},
			{line: line + " --rate 1000", says: "1 record written"},
			{line: line, says: "0 records written"},
			{line: "consume jobs", out: "a\nb\n" + large + "\nc\n"},
		}...)

		// A batch that the target rejects takes its later records along.
		must(t, b.Addr(), "", "topic alter jobs -c cleanup.policy=compact")
		must(t, b.Addr(), "d\ne\nf\n", "produce dead -p 1")
		runRecordSteps(t, b, recordStep{line: line, says: "0 records written", err: "offset 4 of dead-1"})
		wantPrinted(t, b.Addr(), "group lag replay", `dead +1 +4 +7 +3 `)
	})
}

func TestCopyStopsAtTheRecordThatTheTargetRejects(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("dead", 1)
		b.CreateTopic("state", 1, "cleanup.policy=compact")
		const line = "copy dead state -g replay"
		runRecordSteps(t, b, []recordStep{
			{line: "produce dead -i json", in: `{"key":"a","value":"1"} {"key":"b","value":"2"} {"value":"no key"} {"key":"c","value":"3"}`},
			{line: line, says: "2 records written", err: "gregor group reset replay -t dead -p 0 --to 3"},
			{line: "group reset replay -t dead -p 0 --to 3", out: "TOPIC  PARTITION  OLD  NEW\ndead           0  2      3\n"},
			{line: line, says: "1 record written"},
			{line: "consume state", out: "1\n2\n3\n"},
		}...)
	})
}

// Apache Kafka expires the offsets of a group that nobody joins.
func TestCopyJoinsItsGroupWithoutNewRecords(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("dead", 1)
		b.CreateTopic("jobs", 1)
		must(t, b.Addr(), "", "copy dead jobs -g replay")
		wantPrinted(t, b.Addr(), "group list", `replay +Empty`)
	})
}

func TestCopyKeepsRecordsAsLongAsTheSource(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source := startBroker(t, "log.retention.hours=168")
		target := startBroker(t, "log.retention.hours=24")
		source.CreateTopic("t", 1)
		source.CreateTopic("wide", 2)
		// Whole segments expire, so a topic has records that are older than its retention.
		must(t, source.Addr(), `{"value":"0","time":"2020-01-01T00:00:00Z"} {"value":"1"}`, "produce t -i json --allow expired")
		runRecordSteps(t, source, []recordStep{
			{line: "copy t t" + targetOptions(target), says: "created t with 1 partition, retention.ms=604800000\n2 records"},
			{line: "copy t part --to 1", says: "created part", err: "has records that are older"}, // no later record would keep their segment
			{line: "copy t part -n 1", err: "has records that are older"},
			{line: "copy t wide", err: "has records that are older"},
		}...)
	})
}

func TestCopyCompressesIfTheFirstBatchIsPlain(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	must(t, b.Addr(), "", "produce t -z none a")
	must(t, b.Addr(), "", "produce t -z zstd "+strings.Repeat("b", 5000))
	must(t, b.Addr(), "", "copy t u")
	reader := recordClient(t, b, kgo.ConsumeTopics("u"))
	var copied []*kgo.Record
	for len(copied) < 2 {
		copied = append(copied, reader.PollFetches(t.Context()).Records()...)
	}
	if codec := copied[1].Attrs.CompressionType(); codec != 4 {
		t.Errorf("the copy has the codec %d", codec)
	}
}

func TestCopyThatFollowsStopsWhenPartitionsAreAdded(t *testing.T) {
	t.Parallel()
	for _, grown := range []string{"t", "u"} {
		t.Run(grown, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				b := startBroker(t)
				b.CreateTopic("u", 1)
				must(t, b.Addr(), "", "produce t a")
				ended := make(chan error)
				go func() {
					_, _, err := run(t, b.Addr(), "", "copy t u -f")
					ended <- err
				}()
				must(t, b.Addr(), "", "consume u -f -n 1")
				must(t, b.Addr(), "", "topic alter -p 2 "+grown)
				if err := <-ended; !strings.Contains(fmt.Sprint(err), grown+" has got more partitions") {
					t.Error(err)
				}
			})
		})
	}
}

func TestCopyThatFollowsCommitsWhenItIsEnded(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("dead", 1)
		b.CreateTopic("jobs", 1)
		must(t, b.Addr(), "", "produce dead a b c")
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var says bytes.Buffer
		root := &cobra.Command{Use: "gregor", SilenceUsage: true, SilenceErrors: true}
		root.AddCommand(short.Commands(&cli.Session{Out: &says, Err: &says, Dial: dialer(t)})...)
		root.SetArgs(strings.Fields("copy dead jobs -g replay -f --rate 0.001 -b " + b.Addr()))
		ended := make(chan error)
		go func() { ended <- root.ExecuteContext(ctx) }()
		must(t, b.Addr(), "", "consume jobs -f -n 1")
		interrupt()
		if err := <-ended; err != nil || says.String() != "1 record written to jobs\n" {
			t.Errorf("%q, %v", &says, err)
		}
		runRecordSteps(t, b, []recordStep{{line: "copy dead jobs -g replay", says: "2 records"}, {line: "consume jobs", out: "a\nb\nc\n"}}...)
	})
}

func TestCopyFailsIfAnotherMemberHasItsPartitions(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("dead", 1)
		b.CreateTopic("jobs", 1)
		must(t, b.Addr(), "", "produce dead a")
		other := recordClient(t, b, kgo.ConsumerGroup("replay"), kgo.ConsumeTopics("dead"), kgo.DisableAutoCommit(), kgo.HeartbeatInterval(100*time.Millisecond))
		other.PollFetches(t.Context())
		runRecordSteps(t, b, recordStep{line: "copy dead jobs -g replay -X partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor", err: "another member of replay has dead-0"})
	})
}

func TestCopyLeavesNoWaitingRecordBehind(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("retry", 1)
		b.CreateTopic("out", 1)
		must(t, b.Addr(), "", "produce retry a b")
		must(t, b.Addr(), "", "topic alter retry -c delivery.delay.ms=1h")
		must(t, b.Addr(), "", "produce retry c d e")
		const waiting = "retry: 3 records not due yet"
		runRecordSteps(t, b, []recordStep{
			{line: "copy retry out", err: waiting},
			{line: "copy retry out -g replay", err: waiting},
			{line: "copy retry out --to 2", says: "2 records"},
			{line: "copy retry out --waiting=false --append", says: "2 records"},
			{line: "copy retry out --waiting=false -g replay --append", says: "2 records"},
			{line: "copy retry out -g replay --from end", err: waiting},
			{line: "copy retry out --waiting -g replay", err: "does not work in the consumer group"},
			{line: "copy retry out --waiting --from 2 --append", says: "3 records"},
			{line: "consume out", out: "a\nb\na\nb\na\nb\nc\nd\ne\n"},
			{line: "copy out retry", err: "add --new-timestamps"},
		}...)
		wantPrinted(t, b.Addr(), "group lag replay", `retry +0 +2 +5 `)
	})
}

func TestCopyLeavesNoRecordBehindAnOpenTransaction(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("t", 1)
		b.CreateTopic("u", 1)
		must(t, b.Addr(), "", "produce t before")
		client := recordClient(t, b, kgo.TransactionalID("pay"), kgo.DefaultProduceTopic("t"))
		if err := client.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("void")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		must(t, b.Addr(), "", "produce t after")
		runRecordSteps(t, b, []recordStep{
			{line: "copy t u --timeout 2s", err: "holds back the records of t-0 from offset 1 on"},
			{line: "copy t u --allow open-transactions", says: "1 record"},
		}...)
		if err := client.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
			t.Fatal(err)
		}
		runRecordSteps(t, b, []recordStep{
			{line: "copy t u -g replay --append -X isolation.level=read_uncommitted", says: "2 records"},
			{line: "consume u", out: "before\nbefore\nafter\n"},
		}...)
	})
}

func TestCopyRejectsADeadLetterWithoutContent(t *testing.T) {
	simulate(t, func(t *testing.T) {
		runRecordSteps(t, startBroker(t), []recordStep{
			{line: "produce dlq -i json", in: `{"value":null,"headers":{"__dlq.errors.offset":"7"}}`},
			{line: "copy dlq jobs", says: "0 records", err: "lacks the content"},
			{line: "copy dlq jobs --allow missing-values", says: "1 record"},
		}...)
	})
}

func TestCopyGivesRecordsTheTargetsSchemaIDs(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source, target := startBroker(t), startBroker(t)
		registerSchema(t, source, "payments-value", avroRecord("Payment", "cents", "account"))
		registerSchema(t, source, "keyed-key", avroRecord("Key", "id"))
		registerSchema(t, target, "refunds-value", avroRecord("Refund", "account", "cents"))
		long := string(binary.BigEndian.AppendUint64(nil, 0x02808801)) // it fits schema 2
		withRegistry(t, source, long+"|"+payment, "produce payments -k | -e")
		withRegistry(t, source, `{"id":7}|a`+"\n"+`{"id":8}|b`, "produce keyed -k | --key-subject keyed-key")
		to := targetOptions(target)
		runRecordSteps(t, source, []recordStep{
			{line: "copy payments payments" + to, says: "0 records", err: "key: the data fits schema 2, but may be binary"},
			{line: "copy payments payments --schemas value" + to, says: "registered version 1 of payments-value with the id 2"},
			{line: `copy keyed keyed --key {"id":8}` + to, says: "1 record"},
			{line: "copy payments dead"}, // one registry needs no option
			{line: "consume dead -k", out: must(t, source.Addr(), "", "consume payments -k")},
		}...)
		runRecordSteps(t, target, []recordStep{
			{line: "consume payments -d", out: payment + "\n"},
			{line: "consume payments --format {{.Key}}", out: long + "\n"},
			{line: "consume keyed -d -k", out: `{"id":8}` + "\tb\n"},
		}...)
	})
}

func TestCopyRejectsATargetWhoseSettingsAreHidden(t *testing.T) {
	testutil.OnlyInFull(t, "its commands log in and join a group on the real clock")
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithUser("admin", "secret"), brokertest.WithUser("app", "secret"), brokertest.WithACLs("admin"))
	const login = " -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.password=secret -X sasl.username="
	for _, line := range []string{"topic create dead jobs", "produce dead a", "acl create app --consumer -t dead -g replay", "acl create app --producer -t jobs"} {
		must(t, b.Addr(), "", line+login+"admin")
	}
	runRecordSteps(t, b, []recordStep{
		{line: "copy dead jobs" + login + "app", err: "the settings of jobs cannot be read"},
		{line: "copy dead jobs --new-timestamps" + login + "app", says: "1 record"},
		{line: "copy dead jobs --allow expired --append" + login + "app", says: "1 record"},
		{line: "copy dead jobs --allow expired -g replay -X group.protocol=consumer" + login + "app", says: "1 record"}, // it may not look for its records
	}...)
}
