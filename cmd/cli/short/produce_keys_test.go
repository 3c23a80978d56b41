package short_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestWaysToGiveKeys(t *testing.T) {
	t.Parallel()
	b := startWithSchemas(t, "typed-value order.avsc", "typed-key string.avsc")
	b.CreateTopic("hashed", 7)
	runRecordSteps(t, b, []recordStep{
		{line: `produce t --key 123 {"id":123}`, err: `for records with the key "123", use --with-key`},
		{line: "produce t --key ä aäb", err: "takes no letters or digits"},
		{line: "produce t --with-key a -k : b:c", err: "choose one of"},
		{line: "produce t --with-key a -i json", err: "do not go with --input json"},
		{line: "produce t --key-field= {}", err: "is empty"},
		{line: "produce t --key-format long a", err: "--key-format needs"},
		{line: "produce t --key-format long --with-key x a", says: "0 records", err: "not valid in the format long"},
		{line: "produce t --partitioner crc a", err: "consistent_random"},
		{line: `produce t -k \t`, in: "a\tb\tc\n"},
		{line: `produce t --with-key 123 {"id":123}`},
		{line: "produce t --key-format int -k : 65:d"},
		{line: "produce t --key-field a.id", in: `{"a":{"id":9007199254740993}}` + "\n" + `{"a":{"id":"null"}}` + "\n" + `{"a":{"id":null}}`, says: "2 records", err: "line 3: no key"},
		{line: "produce t --key-field id text", err: "no key"},
		{line: "consume t -k", out: "a\tb\tc\n123\t{\"id\":123}\n\x00\x00\x00A\td\n9007199254740993\t{\"a\":{\"id\":9007199254740993}}\nnull\t{\"a\":{\"id\":\"null\"}}\n"},
		{line: `produce typed -e --key-field id {"id":7}`},
		{line: "produce typed -e --tombstone 7"},
		{line: "consume typed -k -d", out: "\"7\"\t{\"id\":7}\n\"7\"\t\n"},
		{line: "produce hashed --with-key ada java"},
		{line: "produce hashed --with-key ada --partitioner consistent_random crc"},
		{line: "produce hashed --with-key ada -X partitioner=fnv1a fnv"},
		{line: "consume hashed -p 0", out: "java\n"},
		{line: "consume hashed -p 1", out: "crc\n"},
		{line: "consume hashed -p 3", out: "fnv\n"},
	}...)
}

func TestTombstonesReachEachPartitionThatHasTheKey(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("t", 4, "cleanup.policy=compact")
	must(t, b.Addr(), "", "produce t -k : -p 0 ada:1 ada:2 bob:3")
	must(t, b.Addr(), "", "produce t -k : -p 1 adam:4")
	must(t, b.Addr(), "", "produce t -k : -p 2 ada:5")
	client := recordClient(t, b, kgo.TransactionalID("open"))
	if err := client.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Partition: 3, Key: []byte("ada"), Value: []byte("6")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	runRecordSteps(t, b, []recordStep{
		{line: "produce t --tombstone", in: "ada\neve\n", says: "0 records written", err: `line 2: no partition of t has the key "eve"`},
		{line: "produce missing --tombstone ada", err: "there is no topic missing"},
		{line: "produce t --tombstone --dry-run ada", says: "3 records would be written"},
		{line: "produce t --tombstone -X group.id=app", in: "ada\n\nbob\nada\n", says: "4 records written to t, including 4 with a null value"},
		{line: "consume t -k -p 0 --from 3", out: "ada\t\nbob\t\n"},
		{line: "consume t -k -p 1", out: "adam\t4\n"},
		{line: "consume t -k -p 2", out: "ada\t5\nada\t\n"},
		{line: "consume t -k -p 3 -X isolation.level=read_uncommitted", out: "ada\t6\nada\t\n"},
		{line: "produce t --tombstone eve -p 1", says: "1 record written"},
		{line: "produce t --tombstone joe --allow unknown-keys", says: "1 record written"},
	}...)
}
