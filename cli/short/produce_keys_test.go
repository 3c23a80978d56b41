package short_test

import (
	"encoding/hex"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/tests/kit/commandtest"
)

func TestKeyedLinesAreSentWhenTheInputPauses(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("orders", 10)
		produced := b.Inject(faults.Rule{API: "Produce", Delay: 1})
		const lines = 3
		in, pipe := io.Pipe()
		defer in.Close()
		go func() {
			defer pipe.Close()
			for i := range lines {
				fmt.Fprintf(pipe, "key%d:value\n", i)
				time.Sleep(100 * time.Millisecond) // all pauses together are shorter than the linger
			}
		}()
		var errOut strings.Builder
		session := &cli.Session{In: in, Out: io.Discard, Err: &errOut, Dial: dialer(t)}
		err := commandtest.Execute(t.Context(), session, "produce", "orders", "-k", ":", "-b", b.Addr())
		if err != nil || errOut.String() != "3 records written to orders\n" || produced.Hits() != lines {
			t.Errorf("%d requests: %s%v", produced.Hits(), errOut.String(), err)
		}
	})
}

func TestWaysToGiveKeys(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startWithSchemas(t, "typed-value order.avsc", "typed-key string.avsc")
		b.CreateTopic("hashed", 7)
		runRecordSteps(t, b, []recordStep{
			{line: `produce t --key 123 {"id":123}`, err: `for records with the key "123", use --with-key`},
			{line: "produce t --key ä aäb", err: "takes no letters or digits"},
			{line: "produce t --with-key a -k : b:c", err: "choose one of"},
			{line: "produce t --with-key a -i json", err: "do not go with --input json"},
			{line: "produce t --key-field= {}", err: "is empty"},
			{line: "produce t --key= a:b", err: "-k is empty"},
			{line: "produce t --key-field id --dry-run", in: "{\"id\":1}\n\n{\"id\":2}\n", says: "2 records"},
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
	})
}

func TestTombstonesReachEachPartitionThatHasTheKey(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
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
			{line: "produce missing --tombstone ada", says: "0 records written", err: "there is no topic missing"},
			{line: "produce missing --tombstone --dry-run ada", says: "0 records would be written", err: "there is no topic missing"},
			{line: "produce t --tombstone", says: "0 records written"},
			{line: "produce t --tombstone --dry-run ada", says: "3 records would be written"},
			{line: "produce t --tombstone -X group.id=app", in: "ada\n\nbob\nada\n", says: "4 records written to t, including 4 with a null value"},
			{line: "consume t -k -p 0 --from 3", out: "ada\t\nbob\t\n"},
			{line: "consume t -k -p 1", out: "adam\t4\n"},
			{line: "consume t -k -p 2", out: "ada\t5\nada\t\n"},
			{line: "consume t -k -p 3 -X isolation.level=read_uncommitted", out: "ada\t6\nada\t\n"},
			{line: "produce t --tombstone eve -p 1", says: "1 record written"},
			{line: "produce t --tombstone joe --allow unknown-keys", says: "1 record written"},
		}...)
	})
}

func TestTombstonesReachAKeyUnderEachSchemaID(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("t", 3)
		setLevel(t, b, sr.CompatNone)
		registerSchema(t, b, "t-key", avroRecord("K", "id", "shop"))
		registerSchema(t, b, "t-key", avroRecord("K", `{"name":"id","type":"long","doc":"only a comment"}`, "shop"))
		const write, erase, show = "produce t -k | --key-subject t-key ", "produce t --tombstone --key-subject t-key ", "consume t -k -p "
		runRecordSteps(t, b, []recordStep{
			{line: write + `-p 0 --key-version 1 {"id":1,"shop":1}|a {"id":1,"shop":1}|b {"id":2,"shop":1}|c {"id":3,"shop":1}|d`},
			{line: write + `-p 0 {"id":1,"shop":1}|e`},
			{line: write + `-p 1 --key-version 1 {"id":1,"shop":1}|f`},
			{line: erase + `{"shop":1,"id":1} {"id":1,"shop":1} {"id":2,"shop":1}`, says: "4 records written"},
			{line: show + "0 --from 5", out: "\x00\x00\x00\x00\x01\x02\x02\t\n\x00\x00\x00\x00\x02\x02\x02\t\n\x00\x00\x00\x00\x01\x04\x02\t\n"},
			{line: show + "1 --from 1", out: "\x00\x00\x00\x00\x01\x02\x02\t\n"},
			{line: show + "2"},
			{line: erase + `{"id":4,"shop":1}`, says: "0 records written", err: `has the key "{\"id\":4,\"shop\":1}"` + "\n"},
		}...)

		registerSchema(t, b, "t-key", avroRecord("K", "id", "shop", "region"))
		runRecordSteps(t, b, []recordStep{
			{line: erase + `{"id":3,"shop":1}`, says: "1 record written"},
			{line: erase + `{"id":4,"shop":1} --allow unknown-keys`, says: "0 records written", err: "does not fit version 3"},
			{line: "produce t -p 2 --key-format hex --with-key 00000000630602 g"},
			{line: erase + `{"id":3,"shop":1}`, says: "0 records written", err: "offset 0 of partition 2"},
			{line: erase + `{"id":3,"shop":1} --allow undecoded-keys`, says: "1 record written"},
		}...)
	})
}

// Protobuf's JSON has a long in quotes, and the schema's id may be in a header.
func TestTombstonesReachOtherFormsOfAKey(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("t", 2)
		first := registerSchema(t, b, "t-key", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message K { int64 id = 1; }`})
		registerSchema(t, b, "t-key", sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message K { int64 id = 1; } message Other {}`})
		var stored struct{ GUID string }
		if err := registryClient(t, b).Do(t.Context(), "GET", "/subjects/t-key/versions/1", nil, &stored); err != nil {
			t.Fatal(err)
		}
		header, err := hex.DecodeString("01" + strings.ReplaceAll(stored.GUID, "-", "") + "00")
		if err != nil {
			t.Fatal(err)
		}
		if err := recordClient(t, b).ProduceSync(t.Context(),
			&kgo.Record{Topic: "t", Key: decode.Join(int32(first.ID), []byte{0, 8, 5}), Value: []byte("a")},
			&kgo.Record{Topic: "t", Partition: 1, Key: []byte{8, 5}, Value: []byte("b"), Headers: []kgo.RecordHeader{{Key: decode.KeyHeader, Value: header}}},
		).FirstErr(); err != nil {
			t.Fatal(err)
		}
		runRecordSteps(t, b, []recordStep{
			{line: `produce t --tombstone --key-subject t-key {"id":5}`, says: "2 records written"},
			{line: "consume t -k -d --from 1", out: strings.Repeat(`{"id":"5"}`+"\t\n", 2)},
		}...)
	})
}

func TestKeyIsFoundWithAndWithoutAnAddedOptionalField(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		registerSchema(t, b, "t-key", avroRecord("K", "id"))
		registerSchema(t, b, "t-key", avroRecord("K", "id", `{"name":"shop","type":["null","long"],"default":null}`))
		const write = "produce t -k | --key-subject t-key "
		runRecordSteps(t, b, []recordStep{
			{line: write + `--key-version 1 {"id":1}|old`},
			{line: write + `{"id":1}|new {"id":1,"shop":2}|other`},
			{line: `consume t -d --key {"id":1}`, out: "old\nnew\n"},
			{line: `produce t --tombstone --key-subject t-key {"id":1,"shop":null}`, says: "2 records written"},
		}...)

		registerSchema(t, b, "t-key", avroRecord("K", "id", `{"name":"region","type":"string","default":"eu"}`))
		runRecordSteps(t, b, []recordStep{
			{line: write + `{"id":1}|newest`},
			{line: `produce t --tombstone --key-subject t-key {"id":1}`, says: "3 records written"},
		}...)
	})
}
