package cluster

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/commandtest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// frontEnds puts questions about records to the commands, the console and the metrics of one broker.
type frontEnds struct {
	*clustertest.Cluster
	t *testing.T
	// bytesPerSecond limits what each connection of a command receives, unless it is 0.
	bytesPerSecond int
}

func withFrontEnds(t *testing.T, test func(*testing.T, frontEnds), settings ...string) {
	// An automatic commit during a JoinGroup waits for a mutex, which would stop the simulated clock.
	settings = append(settings, "group.initial.rebalance.delay.ms=0", "http.address=127.0.0.1:0")
	o := clustertest.Options{Nodes: 1, Settings: append(settings, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")}
	clustertest.Run(t, o, func(t *testing.T, c *clustertest.Cluster) { test(t, frontEnds{Cluster: c, t: t}) })
}

type narrowConn struct {
	net.Conn
	bytesPerSecond int
}

func (c narrowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	time.Sleep(time.Duration(n) * time.Second / time.Duration(c.bytesPerSecond))
	return n, err
}

func (f frontEnds) try(in, line string) (out, says string, err error) {
	var o, e strings.Builder
	s := commandtest.Session(f.Machine)
	s.In, s.Out, s.Err = strings.NewReader(in), &o, &e
	if f.bytesPerSecond > 0 {
		s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := f.DialContext(ctx, network, address)
			return narrowConn{conn, f.bytesPerSecond}, err
		}
	}
	err = commandtest.Execute(f.t.Context(), s, append(strings.Fields(line), "-b", f.Node(1).Addr(""))...)
	return o.String(), e.String(), err
}

func (f frontEnds) run(in, line string) string {
	f.t.Helper()
	out, says, err := f.try(in, line)
	if err != nil {
		f.t.Fatalf("%s: %v\n%s", line, err, says)
	}
	return out
}

// fails returns what the command has said on standard error.
func (f frontEnds) fails(in, line, want string) string {
	f.t.Helper()
	_, says, err := f.try(in, line)
	if err == nil || !strings.Contains(err.Error(), want) {
		f.t.Errorf("%s: the error is %v, want %q", line, err, want)
	}
	return says
}

func (f frontEnds) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f frontEnds) has(text string, parts ...string) {
	f.t.Helper()
	if err := clustertest.Contains(text, parts...); err != nil {
		f.t.Error(err)
	}
}

func (f frontEnds) page(path string) string {
	_, text := f.Node(1).Do(http.MethodGet, path, "")
	return text
}

func (f frontEnds) post(path, form string) string {
	_, text := f.Node(1).Do(http.MethodPost, path, form, "Content-Type", "application/x-www-form-urlencoded")
	return text
}

// customers has a line of the format for each of some keys.
func customers(count int, format string) (lines string) {
	for i := range count {
		lines += fmt.Sprintf(format+"\n", fmt.Sprint("customer", i))
	}
	return lines
}

// places has each key once for each of its partitions.
func (f frontEnds) places(topic string) []string {
	return slices.Compact(slices.Sorted(strings.Lines(f.run("", "consume --waiting --format {{.Key}}:{{.Partition}} "+topic))))
}

// transact writes each value as a batch of its own.
func (f frontEnds) transact(client *kgo.Client, commits kgo.TransactionEndTry, values ...string) {
	f.check(client.BeginTransaction())
	for _, value := range values {
		f.check(client.ProduceSync(f.t.Context(), kgo.StringRecord(value)).FirstErr())
	}
	f.check(client.EndTransaction(f.t.Context(), commits))
}

func (f frontEnds) transactor(topic string) *kgo.Client {
	return f.Client(kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
}

// The aborted records take longer than --timeout.
func TestReadersOutlastASlowAbortedTransaction(t *testing.T) {
	testutil.OnlyInFull(t, "reads 6 MB of aborted records several times")
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create orders copied replayed -p 1")
		client := f.transactor("orders")
		f.transact(client, kgo.TryCommit, "a")
		f.transact(client, kgo.TryAbort, slices.Repeat([]string{strings.Repeat("x", 100_000)}, 60)...)
		f.transact(client, kgo.TryCommit, "b")
		f.bytesPerSecond = 250_000
		f.run("", "copy orders copied")
		f.run("", "copy orders replayed -g copiers")
		for line, want := range map[string]string{
			"consume orders": "a\nb\n", "consume orders -g readers": "a\nb\n", "consume orders --to 50": "a\n", "consume copied": "a\nb\n", "consume replayed": "a\nb\n",
		} {
			if got := f.run("", line); got != want {
				t.Errorf("%s printed %q", line, got)
			}
		}
	})
}

// No marker shows this end, because an open transaction hides that of the aborted one.
func TestReadersEndInsideAnAbortedTransaction(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "produce orders a")
		aborted, open := f.transactor("orders"), f.Client(kgo.TransactionalID("open"), kgo.TransactionTimeout(time.Minute*10), kgo.DefaultProduceTopic("orders"))
		for _, client := range []*kgo.Client{aborted, open} {
			f.check(client.BeginTransaction())
			f.check(client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr())
		}
		f.check(aborted.EndTransaction(t.Context(), kgo.TryAbort))
		for _, line := range []string{"consume orders", "consume orders -g readers"} {
			if got := f.run("", line); got != "a\n" {
				t.Errorf("%s printed %q", line, got)
			}
		}
	})
}

func TestReadersEndWhereCompactionHasRemovedTheLastRecords(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create state -p 1 -c cleanup.policy=compact -c segment.ms=1000 -c delete.retention.ms=1 -c max.compaction.lag.ms=1000")
		f.run("", "topic create copied replayed -p 1")
		f.run("", "produce state -k : a:1 b:2")
		f.run("", "produce state --tombstone b")
		clustertest.TrueWithin(t, time.Hour, "the tombstone is removed", func() bool {
			time.Sleep(time.Minute)
			return f.run("", "consume state -k") == "a\t1\n"
		})
		f.run("", "copy state copied")
		f.run("", "copy state replayed -g copiers")
		for _, line := range []string{"consume state -g readers", "consume copied", "consume replayed"} {
			if got := f.run("", line); got != "1\n" {
				t.Errorf("%s printed %q", line, got)
			}
		}
		f.has(f.page("/ui/topics/state?order=oldest&q=absent"), "No record matches.", "100% of the topic")
	})
}

func TestNoReaderTakesAFlippedBitForTheEnd(t *testing.T) {
	t.Parallel()
	const batches, lastOfOffset, lastOfLength = 100, 7, 11
	for name, c := range quickCases(map[string]struct {
		batch, at int64
		bit       byte
		// more is how many records a batch has besides its first.
		more int
	}{
		"an offset far too high":   {50, lastOfOffset - 2, 1, 0},
		"an offset a bit too high": {50, lastOfOffset, 4, 0},
		"an offset too low":        {50, lastOfOffset, 16, 0},
		"the last offset too high": {99, lastOfOffset - 2, 1, 0},
		"the last offset too low":  {99, lastOfOffset, 1, 0},
		"into the next batch":      {5, lastOfOffset, 4, 9},
		"into the previous batch":  {5, lastOfOffset, 2, 9},
		"a length beyond the file": {50, lastOfLength - 2, 16, 0},
		"a length a bit too long":  {50, lastOfLength, 128, 0},
		"the last length":          {99, lastOfLength - 2, 16, 0},
	}, "into the next batch", "the last length") {
		t.Run(name, func(t *testing.T) {
			withFrontEnds(t, func(t *testing.T, f frontEnds) {
				f.run("", "topic create orders copied -p 1")
				client := f.Client(kgo.DefaultProduceTopic("orders"), kgo.ManualFlushing())
				for range batches {
					for range 1 + c.more {
						client.Produce(t.Context(), kgo.StringRecord("x"), nil)
					}
					f.check(client.Flush(t.Context()))
				}
				segment, err := f.Disk(1).Open(clustertest.LogDir + "/orders-0/00000000000000000000.log")
				f.check(err)
				defer segment.Close()
				var b [4]byte
				_, err = segment.ReadAt(b[:], lastOfLength-3)
				f.check(err)
				at := c.batch*(int64(binary.BigEndian.Uint32(b[:]))+lastOfLength+1) + c.at
				_, err = segment.ReadAt(b[:1], at)
				f.check(err)
				_, err = segment.WriteAt([]byte{b[0] ^ c.bit}, at)
				f.check(err)

				for _, line := range []string{"consume orders", "consume orders -g readers", "copy orders copied", "copy orders copied -g copiers --append"} {
					f.fails("", line, "orders")
				}
				if c.more > 0 { // each response has one batch
					f.fails("", "consume orders -X fetch.max.bytes=1 -X max.partition.fetch.bytes=1", "damaged")
					f.fails("", "consume orders -g readers", "orders")
				}
				if status, file := f.Node(1).Do(http.MethodGet, "/ui/topics/orders/download", ""); status != http.StatusBadGateway && !strings.Contains(file, `"incomplete":true`) {
					t.Errorf("the download has %d lines, and no error", strings.Count(file, "\n"))
				}
			})
		})
	}
}

func TestHarmlessGapsDoNotHideADamagedOffset(t *testing.T) {
	t.Parallel()
	const damaged, lastOfOffset = 264, 7 // a transaction takes 11 offsets
	large := strings.Repeat("x", 10_000) // so that the first check does not reach the damage
	for _, bit := range testutil.Size([]byte{8}, []byte{1, 8, 16, 32}) {
		t.Run(fmt.Sprint("bit ", bit), func(t *testing.T) {
			withFrontEnds(t, func(t *testing.T, f frontEnds) {
				f.run("", "topic create orders copied -p 1")
				client := f.Client(kgo.TransactionalID("orders"), kgo.DefaultProduceTopic("orders"), kgo.ManualFlushing(),
					kgo.ProducerBatchCompression(kgo.NoCompression()))
				for i := range 31 {
					f.check(client.BeginTransaction())
					for range 10 {
						client.Produce(t.Context(), kgo.StringRecord(large), nil)
					}
					f.check(client.Flush(t.Context()))
					f.check(client.EndTransaction(t.Context(), i%10 != 1))
				}
				time.Sleep(time.Second)                                               // the last marker follows the response to its commit
				const singly = " -X fetch.max.bytes=1 -X max.partition.fetch.bytes=1" // the client itself compares the batches of a response
				if got := strings.Count(f.run("", "consume orders"+singly), "\n"); got != 280 {
					t.Errorf("the intact topic has %d records", got)
				}
				segment, err := f.Disk(1).Open(clustertest.LogDir + "/orders-0/00000000000000000000.log")
				f.check(err)
				defer segment.Close()
				var header [12]byte
				for at := int64(0); ; at += int64(len(header)) + int64(binary.BigEndian.Uint32(header[8:])) {
					_, err = segment.ReadAt(header[:], at)
					if f.check(err); binary.BigEndian.Uint64(header[:]) == damaged {
						_, err = segment.WriteAt([]byte{header[lastOfOffset] ^ bit}, at+lastOfOffset)
						f.check(err)
						break
					}
				}
				for _, line := range []string{"consume orders", "consume orders -g readers", "copy orders copied"} {
					f.fails("", line+singly, "damaged")
				}
				if got := strings.Count(f.run("", "consume orders --to 220"+singly), "\n"); got != 180 {
					t.Errorf("%d records come before the damage", got)
				}
			})
		})
	}
}

func TestMemberDoesNotEndWhileItsGroupRebalances(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create orders -p 2")
		const eager = " -X partition.assignment.strategy=org.apache.kafka.clients.consumer.RangeAssignor -X heartbeat.interval.ms=100 -X enable.auto.commit=false"
		join := func(opts ...kgo.Opt) *kgo.Client {
			return f.Client(append(opts, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(), kgo.Balancers(kgo.RangeBalancer()))...)
		}
		// This member holds up the second rebalance, which a third member begins.
		assigned, release := make(chan bool, 3), make(chan struct{})
		defer close(release)
		join(kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { assigned <- true }),
			kgo.OnPartitionsRevoked(func(context.Context, *kgo.Client, map[string][]int32) {
				if len(assigned) > 1 {
					<-release
				}
			}))
		clustertest.Soon(t, "the first member has joined", func() bool { return len(assigned) == 1 })
		ended := make(chan string)
		go func() { ended <- f.fails("", "consume orders -g g"+eager, "rebalancing") }()
		clustertest.Soon(t, "the command has joined", func() bool { return len(assigned) == 2 })
		join()
		<-ended
	})
}

func TestKeyedWritesReachTheKeysOfOtherLibraries(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		for _, partitioner := range testutil.Size([]string{"fnv1a_random"}, []string{"murmur2_random", "consistent_random", "fnv1a_random"}) {
			f.run("", "topic create -p 3 -c cleanup.policy=compact "+partitioner)
			f.run(customers(20, "%s:old"), "produce -k : --partitioner "+partitioner+" "+partitioner)
			want := f.places(partitioner)
			f.run(customers(20, "%s:new"), "produce -k : "+partitioner)
			f.run(customers(20, `{"key":%q,"value":null}`), "produce -i json "+partitioner)
			for key := range strings.Lines(customers(20, "%s")) {
				f.has(f.post("/ui/topics/"+partitioner+"/write", "novalue=1&key="+strings.TrimSpace(key)), "The new record is at")
			}
			if got := f.places(partitioner); !slices.Equal(got, want) {
				t.Errorf("%s: the keys are in %q, want %q", partitioner, got, want)
			}
		}
		f.run("", "topic create later -p 3 -c delivery.delay.ms=1h")
		f.run(customers(20, "%s:old"), "produce later -k : --partitioner consistent_random")
		f.run(customers(20, "%s:new"), "produce later -k :")
		if got := f.places("later"); len(got) != 20 {
			t.Errorf("the keys of waiting records are in %q", got)
		}
	})
}

func TestKeyedWritesWhereNoHashFits(t *testing.T) {
	testutil.OnlyInFull(t, "runs many commands that sample a topic's keys")
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create state -p 2 -c cleanup.policy=compact")
		f.run("", "topic create events hidden -p 2")
		f.run("", "topic create java -p 3")
		for _, topic := range []string{"state", "events", "hidden", "java"} {
			f.run(customers(20, "%s:old"), "produce -k : "+topic)
		}
		f.run("", "topic alter state events hidden -p 3")
		f.has(f.fails("", "produce state -k : a:1", "Add the --partitioner"), "0 records written")
		f.has(f.post("/ui/topics/state/write", "key=a&value=1"), "Nothing was changed", "enter its partition")
		f.has(f.post("/ui/topics/state/write", "key=a&value=1&p=2"), "of partition 2")
		f.run("", "produce state -k : a:1 --partitioner consistent_random")
		f.run("", "produce state -k : a:1 -p 0")

		f.run("", "topic alter hidden -c cleanup.policy=compact")
		acl := kadm.NewACLs().Topics("hidden").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:ANONYMOUS").AllowHosts().Operations(kadm.OpWrite)
		_, err := kadm.NewClient(f.Client()).CreateACLs(t.Context(), acl)
		f.check(err)
		f.fails("", "consume hidden", "authorization failed")
		partitionIn := func(topic string, i int) (command, console string) {
			var written struct{ Partition int }
			f.check(json.Unmarshal([]byte(f.run("", fmt.Sprintf("produce %s -o json --with-key k%d v", topic, i))), &written))
			return fmt.Sprint("of partition ", written.Partition), regexp.MustCompile(`of partition \d`).FindString(f.post("/ui/topics/"+topic+"/write", fmt.Sprint("value=v&key=k", i)))
		}
		for i := range 5 {
			want, _ := partitionIn("java", i)
			for _, topic := range []string{"events", "hidden"} {
				if command, console := partitionIn(topic, i); command != want || console != want {
					t.Errorf("%s: key %d is in a record %s by the command, and %s by the console, want %s", topic, i, command, console, want)
				}
			}
		}
	}, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
}

func TestImportIntoAnEmptyTopicTakesTheHashOfItsInput(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create orders same -p 6")
		f.run("", "topic create wider model -p 7")
		f.run(customers(300, "%s:v"), "produce orders -k : --partitioner consistent_random")
		f.run(customers(300, "%s:v"), "produce model -k : --partitioner consistent_random")
		export := f.run("", "consume orders -o json")
		for target, model := range map[string]string{"same": "orders", "wider": "model"} {
			_, says, err := f.try(export, "produce -i json "+target)
			f.check(err)
			f.has(says, "consistent_random", "300 records written")
			if !slices.Equal(f.places(target), f.places(model)) || strings.Contains(says, "went to another partition") != (target == "wider") {
				t.Errorf("%s has the keys %q after: %s", target, f.places(target), says)
			}
		}
	})
}

func TestImportFromASlowPipeIsNotHeldBack(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create orders -p 3")
		in, pipe := net.Pipe()
		s, ended := commandtest.Session(f.Machine), make(chan error)
		s.In = in
		go func() {
			ended <- commandtest.Execute(t.Context(), s, "produce", "orders", "-i", "json", "-b", f.Node(1).Addr(""))
		}()
		for i := range 3 {
			fmt.Fprintf(pipe, `{"topic":"old","partition":0,"key":"a","value":"%d"}`+"\n", i)
			f.run("", fmt.Sprint("consume orders -f -n ", i+1))
		}
		f.check(pipe.Close())
		f.check(<-ended)
		if got := f.run("", "consume orders"); got != "0\n1\n2\n" {
			t.Errorf("the topic has %q", got)
		}
	})
}

func TestConsoleFindsTheKeysThatConsumeFinds(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		const schema = `{"type":"record","name":"Key","fields":[{"name":"shop","type":"string"},{"name":"id","type":"long"},` +
			`{"name":"region","type":["null","string"],"default":null}]}`
		registry := "http://" + clustertest.IP(1) + ":8081"
		f.Request(http.MethodPost, registry+"/subjects/orders-key/versions", fmt.Sprintf(`{"schema":%q}`, schema), "Content-Type", "application/json")
		f.run(`{"shop":"north","id":7}|espresso`, "produce orders -k | --key-subject orders-key --registry "+registry)
		for key, want := range map[string]bool{
			`{"shop":"north","id":7,"region":null}`: true, `{"shop":"north","id":7}`: true, `{"id":7,"shop":"north","region":null}`: true, `{"id":7}`: false,
		} {
			byCommand := strings.Contains(f.run("", "consume orders --key "+key+" --registry "+registry), "espresso")
			if byConsole := strings.Contains(f.page("/ui/topics/orders?in=key&q="+url.QueryEscape(key)), "espresso"); byCommand != want || byConsole != want {
				t.Errorf("%s is found by the command: %v, and by the console: %v", key, byCommand, byConsole)
			}
		}
	})
}

func TestNoLagCountsDeletedRecords(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2, Settings: []string{"offsets.topic.num.partitions=1", "http.address=127.0.0.1:0"}}, func(t *testing.T, c *clustertest.Cluster) {
		f := frontEnds{Cluster: c, t: t}
		c.CreateTopicOn("orders", [][]int32{{1}, {2}}) // the coordinator leads only one of them
		for partition := range 2 {
			f.run(customers(50, "%s"), fmt.Sprint("produce orders -p ", partition))
		}
		f.run("", "group reset billing -t orders --to 10")
		f.run("", "topic purge orders --to -3 --yes")
		f.has(f.run("", "group list -o json"), `"lag": 6`)
		var metrics string
		for _, id := range slices.Sorted(maps.Keys(c.Nodes())) {
			_, page := c.Node(id).Do(http.MethodGet, "/metrics/kafka", "")
			metrics += page
		}
		f.has(metrics, `kafka_consumergroup_lag_sum{consumergroup="billing",topic="orders"} 6`+"\n")
	})
}

func TestSecondCopyIsRejected(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "produce orders a b")
		f.run("", "copy orders copied")
		f.fails("", "copy orders copied", "add --append")
		f.fails("", "copy orders copied -f", "add --append")
		for _, option := range []string{"-n 0", "--append", "--allow same-topic", "-g once --append", "-g once"} {
			f.run("", "copy orders copied "+option)
		}
		if got := f.run("", "consume copied"); got != strings.Repeat("a\nb\n", 4) {
			t.Errorf("the target has %q", got)
		}
		f.run("", "topic purge copied --yes")
		f.run("", "copy orders copied")

		f.run("", "topic create later -p 1 -c delivery.delay.ms=1h")
		f.run("", "copy orders later --new-timestamps")
		f.fails("", "copy orders later --new-timestamps", "later has up to 2 records already")
	})
}

func TestNewGroupIsRejectedOnlyIfItWouldRepeatRecords(t *testing.T) {
	testutil.OnlyInFull(t, "runs about forty commands")
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create orders -p 3")
		f.run("", "topic create wider -p 7")
		f.run("", "topic create used empty")
		for _, topic := range []string{"used", "orders", "orders", "returns"} {
			f.run(customers(20, "%s:v"), "produce -k : "+topic)
			time.Sleep(time.Second) // simulated time, so that equal keys and values get different timestamps
		}
		for _, earlier := range []string{"copied", "wider", "used --append", "recent --from -2", "marked -H from=orders", "one --key customer1"} {
			f.run("", "copy orders "+earlier)
			target := strings.Fields(earlier)[0]
			before := f.run("", "topic describe "+target)
			f.fails("", "copy orders -g new "+target, "which the new group new would repeat; add --append")
			if after := f.run("", "topic describe "+target); after != before {
				t.Errorf("%s was\n%s\nand is\n%s", target, before, after)
			}
		}
		f.run("", "produce copied later")
		f.fails("", "copy orders copied -g new -f", "add --append")
		f.fails("", "copy orders copied", "a new group begins at the start")

		f.run("", "consume orders -g moved")
		// Kafka Connect keeps the timestamp in a dead-letter record.
		failed := f.run("", "consume returns -o json")
		f.run(failed, "produce dead --input json -H error=timeout")
		f.run(failed, "produce plain-dead --input json")
		for _, harmless := range []string{
			"orders copied -g moved", "orders copied -g late --from end", "orders empty -g first", "orders empty -g meant --append",
			"returns wider -g merge",
			"dead returns -g replay --drop-header error", "plain-dead returns -g replay --new-timestamps",
		} {
			if _, says, err := f.try("", "copy "+harmless); err != nil || strings.Contains(says, "warning") {
				t.Errorf("%s: %v, %s", harmless, err, says)
			}
		}
	})
}

func TestLinesOfAnInterruptedCopyCanBeFollowed(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create grown plain -p 2")
		f.run("", "topic create wider -p 5")
		f.run(customers(40, "%s:old"), "produce grown -k :")
		f.run("", "topic alter grown -p 4")
		f.run(customers(40, "%s:new"), "produce grown -k : --partitioner murmur2")
		f.run(customers(40, "%s:v")+strings.Repeat("customer1:v\n", 9), "produce plain -k : --partitioner consistent_random")
		for _, c := range []struct {
			target, command, option string
			records                 int
		}{
			{"kept", "copy grown kept", "--keep-partitions", 80},
			{"wider", "copy plain wider", "--partitioner consistent_random", 49},
			{"one", "copy plain one --key customer1", "--allow unknown-keys", 10},
		} {
			ctx, interrupt := context.WithTimeout(t.Context(), 4500*time.Millisecond)
			var says strings.Builder
			s := commandtest.Session(f.Machine)
			s.Err = &says
			err := commandtest.Execute(ctx, s, append(strings.Fields(c.command), "--rate", "1", "-b", f.Node(1).Addr(""))...)
			if interrupt(); err == nil {
				t.Fatalf("%s has finished", c.command)
			}
			f.has(says.String(), c.option)
			for _, options := range regexp.MustCompile(`--append .*`).FindAllString(says.String(), -1) {
				f.run("", c.command+" "+options)
			}
			if got := strings.Count(f.run("", "consume "+c.target), "\n"); got != c.records {
				t.Errorf("%s has %d records after\n%s", c.target, got, &says)
			}
		}
	})
}

func TestFailedCopySaysHowToContinue(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create orders -p 3")
		f.run("", "topic create copied replayed -p 3 -c max.message.bytes=1000")
		f.run("", "produce orders -p 0 a b")
		f.run("", "produce orders -p 1 c d "+strings.Repeat("x", 2000)+" e")
		says := f.fails("", "copy orders copied", "offset 2 of orders-1")
		f.has(says, "1         2  2 to ", "--append -p 1 --from 2", "2         0  -           finished")
		f.has(f.fails("", "copy orders replayed -g replay", "offset 2 of orders-1"), "1         2  2 to ", "the same command")

		f.run("", "topic alter copied -c max.message.bytes=10000")
		for _, options := range regexp.MustCompile(`--append .*`).FindAllString(says, -1) {
			f.run("", "copy orders copied "+options)
		}
		got := slices.Sorted(strings.FieldsSeq(f.run("", "consume copied")))
		if len(got) > 5 && got[5] == "e" { // it follows the lost record
			got = slices.Delete(got, 5, 6)
		}
		if want := []string{"a", "b", "c", "d", "e", strings.Repeat("x", 2000)}; !slices.Equal(got, want) {
			t.Errorf("the target has %.5q", got)
		}
	})
}

func TestCopyThatIsCutOffNamesWhatMayRepeat(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		want := customers(20, "%s")
		f.run(want, "produce orders")
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		var says strings.Builder
		s, ended := commandtest.Session(f.Machine), make(chan error)
		s.Err = &says
		go func() {
			ended <- commandtest.Execute(ctx, s, "copy", "orders", "copied", "--rate", "1", "-b", f.Node(1).Addr(""))
		}()
		time.Sleep(5500 * time.Millisecond)
		heal := f.Unplug(1)
		time.Sleep(3 * time.Second)
		interrupt()
		err := <-ended
		heal()
		line := regexp.MustCompile(`(\d+) to (\d+) +(--append -p 0 --from (\d+))`).FindStringSubmatch(says.String())
		if err == nil || line == nil || line[1] != line[4] || !strings.Contains(says.String(), line[1]+" records written") {
			t.Fatalf("%v\n%s", err, &says)
		}
		f.run("", "copy orders copied "+line[3])
		if got := f.run("", "consume copied"); !strings.HasSuffix(got, want[strings.Index(want, "customer"+line[1]):]) ||
			!strings.HasPrefix(got, want[:strings.Index(want, "customer"+line[1])]) {
			t.Errorf("the target has %q", got)
		}
	})
}

func TestReaderFailsIfItsTopicIsReplaced(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		fill := func() { f.run(customers(30, "%s"+strings.Repeat("x", 100_000)), "produce orders -z none") }
		fill()
		slow, ended := f, make(chan string)
		slow.bytesPerSecond = 200_000
		go func() { ended <- slow.fails("", "consume orders --timeout 2m", "deleted while it was read") }()
		time.Sleep(time.Second)
		f.run("", "topic delete orders")
		fill()
		<-ended
	})
}

func TestEmptyClientFileSelectsNoBroker(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		s := commandtest.Session(f.Machine)
		s.Dial = func(_ context.Context, _, address string) (net.Conn, error) {
			t.Errorf("the command connects to %s", address)
			return nil, net.ErrClosed
		}
		err := commandtest.Execute(t.Context(), s, "topic", "delete", "orders", "--yes", "--config", "staging.properties")
		f.has(fmt.Sprint(err), "staging.properties has no properties")
		f.run("", "topic list --config staging.properties")
	})
}
