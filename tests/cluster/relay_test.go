package cluster

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const enable = "bucket.replication.enable"

// zones is a cluster of three brokers in three racks. Broker 1 leads the topic "t", which replicates through the bucket.
type zones struct {
	*clustertest.Cluster
	t      *testing.T
	bucket *remote.Faulty
	admin  *kadm.Client
	sent   uint64
}

// withZones runs a test in simulated time, where a sleep costs nothing and sets the moment of the next step.
func withZones(t *testing.T, settings []string, test func(*testing.T, *zones)) {
	synctest.Test(t, func(t *testing.T) {
		z := &zones{t: t, bucket: remote.NewFaulty(remote.NewMemory())}
		z.bucket.SetLatency(100 * time.Millisecond)
		url, withdraw := remote.Publish("zones", z.bucket)
		defer withdraw()
		z.Cluster = clustertest.New(t, clustertest.Options{Settings: append(settings, "min.insync.replicas=2", "balancer.mode=off", "bucket.replication.url="+url)})
		for id := range int32(3) {
			z.start(id + 1)
		}
		z.admin = kadm.NewClient(z.Client())
		z.CreateTopicOn("t", [][]int32{{1, 2, 3}}, enable+"=true")
		time.Sleep(2 * time.Second) // the brokers test the bucket, and the failure detector hears each node
		test(t, z)
	})
}

func (z *zones) start(id int32, settings ...string) {
	z.Start(id, append([]string{fmt.Sprint("broker.rack=zone-", id)}, settings...)...)
}

func (z *zones) set(topic, key, value string) error {
	return must(z.admin.AlterTopicConfigs(z.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic))[0].Err
}

func (z *zones) awaitFullISR() {
	z.AwaitISR("t", 3)
	time.Sleep(time.Second) // a broker that has just started tests the bucket
}

// likeLibrdkafka is a producer with many requests in flight, whose retries would write duplicates.
var likeLibrdkafka = []kgo.Opt{kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1000)}

// write sends 40 numbered records of 32 KiB each second, and returns the shortest and the longest wait for an acknowledgement.
func (z *zones) write(d time.Duration, opts ...kgo.Opt) (shortest, longest time.Duration) {
	client := z.Client(append([]kgo.Opt{kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression())}, opts...)...)
	next := func(size int) *kgo.Record {
		z.sent++
		return kgo.SliceRecord(binary.BigEndian.AppendUint64(make([]byte, 0, size), z.sent)[:size])
	}
	must(client.ProduceSync(z.t.Context(), next(8)).First()) // franz-go has one request in flight until the first response
	shortest = time.Hour
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(25 * time.Millisecond) {
		began := time.Now()
		client.Produce(z.t.Context(), next(32<<10), func(_ *kgo.Record, err error) {
			if shortest, longest = min(shortest, time.Since(began)), max(longest, time.Since(began)); err != nil {
				z.t.Error(err)
			}
		})
	}
	must(0, client.Flush(z.t.Context()))
	return shortest, longest
}

// writeDuring lets something happen in the middle of write, and returns the longest wait.
func (z *zones) writeDuring(event func(), opts ...kgo.Opt) (longest time.Duration) {
	var writing sync.WaitGroup
	writing.Go(func() { _, longest = z.write(5*time.Second, opts...) })
	synctest.Wait()
	time.Sleep(1510 * time.Millisecond) // several intervals into the writes
	event()
	writing.Wait()
	return longest
}

func (z *zones) page(id int32, path string) []byte {
	resp := must(z.Node(id).HTTP().Get("http://" + z.Node(id).HTTPAddr() + path))
	defer resp.Body.Close()
	return must(io.ReadAll(resp.Body))
}

func (z *zones) metric(series string) int {
	match := regexp.MustCompile(`\n` + regexp.QuoteMeta(series) + ` (.*)`).FindSubmatch(z.page(1, "/metrics"))
	return int(must(strconv.ParseFloat(string(match[1]), 64)))
}

// bytes is what broker 1 has sent on a path.
func (z *zones) bytes(path string) int {
	return z.metric(`gregor_bucket_replication_bytes_total{path="` + path + `"}`)
}

// verify checks that the topic has each record once and in order, that the replicas are equal, and that the bucket becomes empty.
func (z *zones) verify() {
	z.t.Helper()
	z.bucket.SetRule(nil)
	z.awaitFullISR()
	if end := must(z.admin.ListEndOffsets(z.t.Context(), "t"))["t"][0].Offset; end != int64(z.sent) {
		z.t.Fatalf("%d records, want %d", end, z.sent)
	}
	consumer := z.Client(kgo.ConsumeTopics("t"))
	for n := uint64(0); n < z.sent; {
		for r := range consumer.PollFetches(z.t.Context()).RecordsAll() {
			if n++; binary.BigEndian.Uint64(r.Value) != n {
				z.t.Fatalf("record %d is in place %d", binary.BigEndian.Uint64(r.Value), n)
			}
		}
	}
	segment := func(id int32) []byte {
		file := must(z.Disk(id).Open(clustertest.LogDir + "/t-0/00000000000000000000.log"))
		defer file.Close()
		content := make([]byte, must(file.Size()))
		must(file.ReadAt(content, 0))
		return content
	}
	if !bytes.Equal(segment(1), segment(2)) || !bytes.Equal(segment(1), segment(3)) {
		z.t.Error("the replicas differ")
	}
	const promised = 3 * time.Minute
	clustertest.Within(z.t, promised, "the bucket becomes empty", func() error {
		if left := must(z.bucket.List(z.t.Context(), "", "", 10)); len(left) > 0 {
			return fmt.Errorf("the bucket still has %v", left)
		}
		return nil
	})
}

func TestRecordsTravelThroughTheBucket(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for _, pipelining := range testutil.Size([]string{"true"}, []string{"true", "false"}) {
		for _, acks := range []kgo.Acks{kgo.AllISRAcks(), kgo.LeaderAck()} {
			withZones(t, []string{"request.pipelining.enable=" + pipelining}, func(t *testing.T, z *zones) {
				puts := z.bucket.Count(remote.OpPut)
				shortest, longest := z.write(3*time.Second, append(likeLibrdkafka, kgo.RequiredAcks(acks))...)
				if shortest < 200*time.Millisecond || longest > 460*time.Millisecond {
					t.Errorf("pipelining %s, acks %v: waits from %v to %v, want two calls and at most an interval", pipelining, acks, shortest, longest)
				}
				if puts = z.bucket.Count(remote.OpPut) - puts; puts > 2*13 || z.bytes("bucket") < 2*110*32<<10 {
					t.Errorf("%d bytes in %d uploads", z.bytes("bucket"), puts)
				}
				z.verify()
			})
		}
	}
}

func TestWritesContinueWhenTheBucketFails(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for op, faults := range map[remote.Op][]remote.Fault{
		remote.OpPut: {remote.NoAnswer, remote.Full, remote.NotStored, remote.ResponseLost},
		remote.OpGet: {remote.NoAnswer, remote.Unavailable, remote.ShortRange, remote.Damaged},
	} {
		for _, fault := range testutil.Size(faults[:1], faults) {
			withZones(t, nil, func(t *testing.T, z *zones) {
				before := z.Image().Topic("t").Partitions[0].PartitionEpoch
				longest := z.writeDuring(func() {
					z.bucket.SetRule(func(c remote.Call) remote.Fault { return map[remote.Op]remote.Fault{op: fault}[c.Op] })
				}, likeLibrdkafka...)
				if _, later := z.write(time.Second); longest > 2500*time.Millisecond || later > 10*time.Millisecond || z.bytes("failed") == 0 {
					t.Errorf("%v, fault %d: waits of %v and later %v, and %d bytes count as failed", op, fault, longest, later, z.bytes("failed"))
				}
				z.verify()
				through := z.bytes("bucket")
				if z.write(time.Second, likeLibrdkafka...); z.bytes("bucket") == through || z.Image().Topic("t").Partitions[0].PartitionEpoch != before {
					t.Errorf("%v, fault %d: the bucket is not used again, or the ISR has changed", op, fault)
				}
			})
		}
	}
}

func TestASlowBucketIsLeftAndIsNoBrokenLink(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withZones(t, nil, func(t *testing.T, z *zones) {
		before := z.Image().Topic("t").Partitions[0].PartitionEpoch
		z.bucket.SetLatency(990 * time.Millisecond)
		_, first := z.write(6*time.Second, likeLibrdkafka...)
		_, later := z.write(8*time.Second, likeLibrdkafka...)
		if p := z.Image().Topic("t").Partitions[0]; p.PartitionEpoch != before || z.bytes("urgent") > 0 || first > 4*time.Second || later > 10*time.Millisecond {
			t.Errorf("%+v, with waits of %v and later %v, and %d urgent bytes", p, first, later, z.bytes("urgent"))
		}
	})
}

func TestPlannedLeaderChangesDoNotRepeatWhatIsInTheBucket(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for _, interval := range []string{"250", "700"} {
		withZones(t, []string{"bucket.replication.interval.ms=" + interval}, func(t *testing.T, z *zones) {
			change := func(what string, event func()) {
				longest := z.writeDuring(event, likeLibrdkafka...)
				end := uint64(must(z.admin.ListEndOffsets(t.Context(), "t"))["t"][0].Offset)
				if p := z.Image().Topic("t").Partitions[0]; end != z.sent || p.Leader != 2 {
					t.Errorf("%s, interval %s: %d records, want %d; waits of %v; broker %d leads", what, interval, end, z.sent, longest, p.Leader)
				}
				z.sent = end
			}
			z.Stop(2)
			z.start(2, "broker.rack=zone-1") // the next leader has the records long before they are committed
			z.awaitFullISR()
			change("a shutdown", func() { z.Stop(1) })
			z.start(1)
			z.awaitFullISR()
			must(z.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, nil))
			z.awaitFullISR()
			change("a reassignment", func() {
				for gets := z.bucket.Count(remote.OpGet); z.bucket.Count(remote.OpGet) == gets; {
					time.Sleep(time.Millisecond) // until the replica that leaves has begun a download
				}
				must(z.admin.AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {2}}}))
			})
		})
	}
}

func TestAKilledBrokerLosesNothing(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for _, id := range []int32{1, 2} {
		withZones(t, nil, func(_ *testing.T, z *zones) {
			z.writeDuring(func() { z.Kill(id) })
			z.start(id)
			z.verify()
		})
	}
}

func TestTheSettingCanChangeDuringWrites(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withZones(t, nil, func(t *testing.T, z *zones) {
		for _, value := range []string{"false", "true"} {
			z.writeDuring(func() { must(0, z.set("t", enable, value)) }, likeLibrdkafka...)
			before := z.bytes("bucket")
			if _, longest := z.write(time.Second, likeLibrdkafka...); z.bytes("bucket") > before != (value == "true") || longest > 10*time.Millisecond != (value == "true") {
				t.Errorf("%s: %d bytes through the bucket, and waits of %v", value, z.bytes("bucket")-before, longest)
			}
		}
		z.verify()
	})
}

func TestWhatReplicatesDirectly(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withZones(t, nil, func(t *testing.T, z *zones) {
		z.CreateTopicOn("plain", [][]int32{{1, 2, 3}}, enable+"=false")
		z.writeDuring(func() {
			client := z.Client(kgo.DefaultProduceTopic("plain"), kgo.ProducerLinger(0))
			must(client.ProduceSync(t.Context(), kgo.StringRecord("v")).First())
			began := time.Now()
			if must(client.ProduceSync(t.Context(), kgo.StringRecord("v")).First()); time.Since(began) > 10*time.Millisecond {
				t.Errorf("another topic waited %v", time.Since(began))
			}
		})
		direct := func(what, path string, do func()) {
			through, counted := z.bytes("bucket"), z.bytes(path)
			if do(); z.bytes("bucket") != through || path != "bucket" && z.bytes(path) == counted {
				t.Errorf("%s: %d bytes through the bucket, and %d %s", what, z.bytes("bucket")-through, z.bytes(path)-counted, path)
			}
		}
		direct("a small response", "small", func() { z.write(100 * time.Millisecond) })
		z.Stop(3)
		z.write(time.Second)
		direct("a replica that catches up", "bucket", func() { z.start(3); z.awaitFullISR() })

		must(0, z.set("t", "segment.bytes", "1048576"))
		z.bucket.SetLatency(0)
		if _, longest := z.write(3*time.Second, likeLibrdkafka...); z.bytes("behind") == 0 || longest > 260*time.Millisecond {
			t.Errorf("at the ends of segments, %d bytes went directly, and a write waited %v", z.bytes("behind"), longest)
		}
		z.Stop(3)
		z.start(3, "broker.rack=zone-1")
		z.Stop(2)
		z.start(2, "bucket.replication.url=")
		z.awaitFullISR()
		direct("one follower in the same rack, and one without the URL", "failed", func() { z.write(time.Second, likeLibrdkafka...) })
	})
}

func TestWhereTheSettingIsRejected(t *testing.T) {
	testutil.OnlyInFull(t, "restarts each of three brokers")
	withZones(t, nil, func(t *testing.T, z *zones) {
		z.admin.FindGroupCoordinators(t.Context(), "g")
		if err := z.set("__consumer_offsets", enable, "true"); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("an internal topic: %v", err)
		}
		if err := z.set("t", "errors.deadletterqueue.group.enable", "true"); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("a dead-letter topic: %v", err)
		}
		z.CreateTopicOn("plain", [][]int32{{1, 2, 3}}, enable+"=false")
		for _, id := range z.Running() {
			z.Stop(id)
			z.start(id, "bucket.replication.url=")
		}
		if err := z.set("plain", enable, "true"); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("without the URL: %v", err)
		}
		if err := errors.Join(z.set("t", "retention.ms", "1000"), z.set("t", enable, "false")); err != nil {
			t.Errorf("a topic that has outlived the URL: %v", err)
		}
	})
}

func TestTheConsoleShowsThePathsOfAllBrokers(t *testing.T) {
	testutil.OnlyInFull(t, "replicates several MB through the bucket")
	withZones(t, []string{"http.address=127.0.0.1:9644"}, func(t *testing.T, z *zones) {
		shows := func(pattern string) {
			if page := z.page(2, "/ui/"); !regexp.MustCompile(pattern).Match(page) {
				t.Errorf("no %s in %s", pattern, page)
			}
		}
		z.write(3*time.Second, likeLibrdkafka...)
		shows(`>1</a></th><td class="n">7\.\d MB</td><td class="n">(9\d|100)%`)
		shows("All is well")
		z.bucket.Fail(remote.Full)
		z.write(time.Second, likeLibrdkafka...)
		shows("Broker 1 cannot replicate through the bucket.*the bucket is full")
	})
}

// Many such producers would otherwise use up the memory for the requests of all topics.
func TestASynchronousProducerHoldsNoMemoryWhileItWaits(t *testing.T) {
	withZones(t, nil, func(t *testing.T, z *zones) {
		client := z.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
		client.Produce(t.Context(), kgo.SliceRecord(make([]byte, 600<<10)), nil)
		clustertest.Soon(t, "the upload", func() bool { return z.bytes("bucket") > 0 })
		if held := z.metric("gregor_network_request_memory_bytes"); held > 100<<10 || client.BufferedProduceRecords() != 1 {
			t.Errorf("%d bytes are held for %d records", held, client.BufferedProduceRecords())
		}
	})
}

func TestAResponseLeavesBeforeItIsFull(t *testing.T) {
	testutil.OnlyInFull(t, "replicates several MB through the bucket")
	withZones(t, []string{"bucket.replication.interval.ms=2000", "fetch.max.bytes=1048576"}, func(t *testing.T, z *zones) {
		if z.write(4*time.Second, likeLibrdkafka...); z.bytes("behind") > 0 || z.bytes("bucket") == 0 {
			t.Errorf("%d bytes went directly, and %d through the bucket", z.bytes("behind"), z.bytes("bucket"))
		}
	})
}

type produceCounter struct{ atomic.Int32 }

func (c *produceCounter) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key == kmsg.Produce.Int16() {
		c.Add(1)
	}
}

func TestATransactionWaitsForTheMarkersOfThePreviousOne(t *testing.T) {
	withZones(t, []string{"transaction.state.log.num.partitions=1"}, func(t *testing.T, z *zones) {
		var requests produceCounter
		client := z.Client(kgo.DefaultProduceTopic("t"), kgo.TransactionalID("x"), kgo.WithHooks(&requests))
		for range 4 {
			must(0, client.BeginTransaction())
			must(client.ProduceSync(t.Context(), kgo.StringRecord("v")).First())
			must(0, client.EndTransaction(t.Context(), kgo.TryCommit))
		}
		if requests.Load() != 4 {
			t.Errorf("%d requests for 4 batches", requests.Load())
		}
	})
}

func TestWithoutMemoryForWaitingRequestsTheBucketIsLeft(t *testing.T) {
	testutil.OnlyInFull(t, "sends 1,500 produce requests")
	withZones(t, []string{"queued.max.request.bytes=1048576", "socket.request.max.bytes=1048576"}, func(t *testing.T, z *zones) {
		client := z.Client(append(likeLibrdkafka, kgo.DefaultProduceTopic("t"), kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(1024))...)
		for range 1500 {
			client.Produce(t.Context(), kgo.SliceRecord(make([]byte, 600)), nil)
			time.Sleep(time.Millisecond) // one request for each record
		}
		began := time.Now()
		if must(0, client.Flush(t.Context())); time.Since(began) > time.Second || z.bytes("urgent") == 0 {
			t.Errorf("the producer is %v behind, and %d bytes were urgent", time.Since(began), z.bytes("urgent"))
		}
	})
}

func TestAConnectionThatStopsReadingCatchesUp(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	produce := func(partitions ...kmsg.ProduceRequestTopicPartition) kmsg.Request {
		return &kmsg.ProduceRequest{Version: 7, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: partitions}}}
	}
	batch := func(partition int32, timestamp int64) kmsg.ProduceRequestTopicPartition {
		records := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: timestamp}, []protocol.Record{{Value: []byte("v")}})
		return kmsg.ProduceRequestTopicPartition{Partition: partition, Records: records}
	}
	valid, fromTheFuture := batch(0, 1), batch(1, 1<<50)
	for name, other := range map[string]kmsg.Request{
		"metadata": &kmsg.MetadataRequest{Version: 4}, "rejected": produce(fromTheFuture), "partly rejected": produce(valid, fromTheFuture),
		"fills the window, but no response": produce(valid, kmsg.ProduceRequestTopicPartition{Partition: 1, Records: make([]byte, 2<<20)}),
	} {
		withZones(t, []string{"bucket.replication.interval.ms=2000"}, func(t *testing.T, z *zones) {
			widen := kmsg.CreatePartitionsRequestTopic{Topic: "t", Count: 2, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{{Replicas: []int32{1, 2, 3}}}}
			must((&kmsg.CreatePartitionsRequest{TimeoutMillis: 10_000, Topics: []kmsg.CreatePartitionsRequestTopic{widen}}).RequestWith(t.Context(), z.Client()))
			z.awaitFullISR()
			conn := must(z.Network.Host(clustertest.ClientIP).DialContext(t.Context(), "tcp", z.Node(1).Addr("")))
			defer conn.Close()
			send := func(pairs int) (behind time.Duration) {
				end := time.Now().Add(time.Duration(pairs) * 50 * time.Millisecond)
				go func() {
					var format kmsg.RequestFormatter
					for left := pairs; left > 0; left-- {
						time.Sleep(time.Until(end) - time.Duration(left)*50*time.Millisecond)
						must(conn.Write(append(format.AppendRequest(nil, produce(valid), 0), format.AppendRequest(nil, other, 0)...)))
					}
				}()
				for range 2 * pairs {
					var size int32
					must(0, binary.Read(conn, binary.BigEndian, &size))
					must(io.CopyN(io.Discard, conn, int64(size)))
				}
				return time.Since(end)
			}
			if send(1); name == "metadata" && z.bytes("urgent") > 0 {
				t.Error("a single Metadata request made a response urgent")
			}
			if behind := send(100); behind > 3*time.Second {
				t.Errorf("%s: the client is %v behind", name, behind)
			}
		})
	}
}
