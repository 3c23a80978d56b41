package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	rules "github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// partitionsOfKey returns where Java and librdkafka put a key.
func (f frontEnds) partitionsOfKey(key string, partitions int32) (java, librdkafka int32) {
	crc, err := rules.PartitionerNamed("consistent_random")
	f.check(err)
	java, _ = rules.Java.Of([]byte(key), partitions)
	librdkafka, _ = crc.Of([]byte(key), partitions)
	return java, librdkafka
}

// keysWhere returns those of 50 customers whose partitions by Java and by librdkafka meet a condition.
func (f frontEnds) keysWhere(partitions int32, meets func(java, librdkafka int32) bool) []string {
	return slices.DeleteFunc(strings.Fields(customers(50, "%s")), func(key string) bool { return !meets(f.partitionsOfKey(key, partitions)) })
}

func differ(java, librdkafka int32) bool { return java != librdkafka }

func (f frontEnds) hasKeysOnce(topic string, count int) {
	f.t.Helper()
	if got := f.places(topic); len(got) != count {
		f.t.Errorf("%s has its %d keys in %q", topic, count, got)
	}
}

func TestBusyKeysDoNotHideTheHash(t *testing.T) {
	testutil.OnlyInFull(t, "fills a topic beyond the sample of its keys")
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create state large -p 2 -c cleanup.policy=compact")
		var busy string
		for partition := range int32(2) {
			busy += f.keysWhere(2, func(java, librdkafka int32) bool { return java == partition && librdkafka == partition })[0] + ":tick\n"
		}
		const fill = "produce -k : -z none --partitioner consistent_random "
		f.run(customers(50, "%s:old")+strings.Repeat(busy, 150), fill+"state")
		quiet := f.keysWhere(2, differ)
		f.run("", "produce state new --with-key "+quiet[0])
		f.run(strings.Repeat(busy, 150), fill+"state")
		f.has(f.post("/ui/topics/state/write", "novalue=1&key="+quiet[1]), "The new record is at")
		f.hasKeysOnce("state", 50)

		long := strings.ReplaceAll(busy, "tick", strings.Repeat("x", 10_000))
		f.run(strings.Repeat(long, 300)+customers(50, "%s:old")+strings.Repeat(busy, 150), fill+"large")
		f.fails("", "produce large new --with-key "+quiet[0], "Add the --partitioner")
		f.has(f.post("/ui/topics/large/write", "novalue=1&key="+quiet[1]), "Nothing was changed")
		f.run(busy, "produce large -k :")
		f.hasKeysOnce("large", 50)
	})
}

func TestOneKeyChoosesNoHash(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create state copied imported java -p 3 -c cleanup.policy=compact")
		probe := f.keysWhere(3, func(java, librdkafka int32) bool { return java != 0 && librdkafka == 0 })[0]
		f.run(customers(50, "%s:v"), "produce java -k :")
		java, _ := f.partitionsOfKey(probe, 3)
		want := f.places("java")
		want[slices.Index(want, fmt.Sprintf("%s:%d\n", probe, java))] = probe + ":0\n"
		f.run("", "produce state x -p 0 --with-key "+probe)
		f.run(customers(50, "%s:v"), "produce state -k :")
		f.has(f.post("/ui/topics/state/write", "novalue=1&key="+probe), "of partition 0")
		if got := f.places("state"); !slices.Equal(got, want) {
			t.Errorf("state has the keys %q, want %q", got, want)
		}
		f.run("", "produce copied x -p 0 --with-key "+probe) // so would librdkafka, and a copy does not guess
		f.fails("", "copy java copied --append", "Add the --partitioner")
		f.run(fmt.Sprintf(`{"topic":"single","partition":0,"key":%q,"value":"v"}`, probe), "produce imported -i json")
		f.has(f.places("imported")[0], fmt.Sprintf("%s:%d", probe, java))
	})
}

func TestStrayRecordDoesNotHideTheHash(t *testing.T) {
	withFrontEnds(t, func(t *testing.T, f frontEnds) {
		f.run("", "topic create events -p 3")
		f.run("", "topic create state -p 3 -c cleanup.policy=compact")
		keys := f.keysWhere(3, differ)
		for _, topic := range []string{"events", "state"} {
			f.run(customers(50, "%s:old"), "produce -k : --partitioner consistent_random "+topic)
			f.run("", "produce "+topic+" stray --partitioner murmur2_random --with-key "+keys[0])
			f.run(customers(50, "%s:new"), "produce -k : "+topic)
			f.has(f.post("/ui/topics/"+topic+"/write", "novalue=1&key="+keys[1]), "The new record is at")
			f.hasKeysOnce(topic, 51)
		}
	})
}

func TestConsoleSamplesWaitingRecords(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 2, Settings: []string{"http.address=127.0.0.1:0"}}, func(t *testing.T, c *clustertest.Cluster) {
		f := frontEnds{Cluster: c, t: t}
		for topic, leader := range map[string]int32{"here": 1, "there": 2} {
			c.CreateTopicOn(topic, [][]int32{{leader}, {leader}})
			f.run("", "topic alter -c delivery.delay.ms=1h "+topic)
			f.run(customers(50, "%s:old"), "produce -k : --partitioner consistent_random "+topic)
			f.has(f.post("/ui/topics/"+topic+"/write", "value=new&key="+f.keysWhere(2, differ)[0]), "The new record is at")
			f.hasKeysOnce(topic, 50)
		}
	})
}
