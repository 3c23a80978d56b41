package short_test

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// withRegistry runs a command line with a broker's registry, and returns its output.
func withRegistry(t *testing.T, b broker, in, line string) string {
	t.Helper()
	return must(t, b.Addr(), in, line+" -X schema.registry.url="+b.SchemaRegistryURL())
}

// randomSchema has some of a few numbers in any order, so that a wrong schema often reads a record without an error. If inner is not nil,
// the schema also refers to it. The JSON fits the schema.
func randomSchema(random *rand.Rand, format sr.SchemaType, name string, inner *sr.SchemaReference, innerJSON string) (s sr.Schema, json string) {
	var avro, proto, properties, members []string
	add := func(field, avroType, protoType, property string, value any) {
		avro = append(avro, fmt.Sprintf(`{"name":%q,"type":%q}`, field, avroType))
		proto = append(proto, fmt.Sprintf("%s %s = %d;", protoType, field, len(proto)+1))
		properties = append(properties, fmt.Sprintf("%q:%s", field, property))
		members = append(members, fmt.Sprintf("%q:%v", field, value))
	}
	for _, i := range random.Perm(4)[random.IntN(3):] {
		add([]string{"id", "net", "tax", "total"}[i], "long", "int32", `{"type":"integer"}`, 1+random.IntN(99))
	}
	imports := ""
	if s.Type = format; inner != nil {
		add("inner", inner.Name, inner.Name, fmt.Sprintf(`{"$ref":%q}`, inner.Name), innerJSON)
		s.References, imports = []sr.SchemaReference{*inner}, fmt.Sprintf("import %q;", inner.Name)
	}
	s.Schema = map[sr.SchemaType]string{
		sr.TypeAvro:     avroRecord(name, avro...).Schema,
		sr.TypeProtobuf: fmt.Sprintf(`syntax = "proto3"; %s message %s { %s }`, imports, name, strings.Join(proto, " ")),
		sr.TypeJSON:     fmt.Sprintf(`{"type":"object","additionalProperties":false,"properties":{%s}}`, strings.Join(properties, ",")),
	}[format]
	return s, "{" + strings.Join(members, ",") + "}"
}

// sample is JSON that fits a version of a subject.
type sample struct {
	version int
	json    string
}

// randomHistory registers up to three versions, each with up to two levels of references.
func randomHistory(t *testing.T, random *rand.Rand, b broker, format sr.SchemaType, context, subject string) (samples []sample) {
	for range 1 + random.IntN(3) {
		var ref *sr.SchemaReference
		var s sr.Schema
		var json string
		for _, level := range [][2]string{{"Unit", subject + "-unit"}, {"Money", subject + "-money"}, {"Order", subject}}[random.IntN(3):] {
			s, json = randomSchema(random, format, level[0], ref, json)
			ref = &sr.SchemaReference{Name: level[0], Subject: level[1], Version: registerSchema(t, b, context+level[1], s).Version}
		}
		samples = append(samples, sample{ref.Version, json})
	}
	return samples
}

// Both registries have subjects of the same names, with other schemas under the same ids and version numbers.
func TestCopiesOfRandomHistoriesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	source, target := brokertest.Start(t), brokertest.Start(t)
	setLevel(t, source, sr.CompatNone)
	setLevel(t, source, sr.CompatNone, ":.dev:")
	setLevel(t, target, sr.CompatNone)
	simpler := simplerRegistry(t, source, checkByLevel)
	for round := range testutil.Cases(3, 90) {
		format, topic, context := sr.SchemaType(round%3), fmt.Sprint("t", round), pick("", ":.dev:")
		keys, values := randomHistory(t, random, source, format, context, topic+"-key"), randomHistory(t, random, source, format, context, topic+"-value")
		randomHistory(t, random, target, format, "", topic+pick("-key", "-value"))
		want := ""
		for range 4 {
			key, value := keys[random.IntN(len(keys))], values[random.IntN(len(values))]
			withRegistry(t, source, key.json+"|"+value.json, fmt.Sprintf(
				"produce %s -k | --key-subject %s-key --value-subject %[2]s-value --key-version %d --value-version %d", topic, context+topic, key.version, value.version))
			want += key.json + "\t" + value.json + "\n"
		}
		export := withRegistry(t, source, "", "consume -o json "+topic+pick("", " -d"))
		withRegistry(t, target, export, "produce -i json "+topic+" --copy-schemas-from "+pick(source.SchemaRegistryURL(), simpler))
		if got := withRegistry(t, target, "", "consume -k -d "+topic); got != want {
			t.Fatalf("round %d: got\n%swant\n%s", round, got, want)
		}
		// Any JSON Schema decodes any JSON, so the records must also be valid. Without their bytes, they are encoded again.
		withoutBytes := strings.ReplaceAll(withRegistry(t, target, "", "consume -o json -d "+topic), `Checksum":"`, `Checksum":"edited`)
		withRegistry(t, target, withoutBytes, "produce -i json --dry-run "+topic+" --copy-schemas-from "+target.SchemaRegistryURL())
	}
}

func TestCopyToAnotherRegistry(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source, target := startBroker(t), startBroker(t)
		registerSchema(t, source, "t-key", avroRecord("Key", "id"))
		registerSchema(t, source, "t-value", avroRecord("Value", "total", "fax"))
		registerSchema(t, source, "t-value", avroRecord("Value", "total"))
		withRegistry(t, source, `{"key":{"id":7},"value":{"total":12}} {"key":{"id":8},"value":null}`, "produce t -e -i json")
		withRegistry(t, source, `{"total":1,"fax":2}`, "produce t --value-version 1")
		export, copying := withRegistry(t, source, "", "consume t -o json -d"), " -i json --copy-schemas-from "+source.SchemaRegistryURL()
		const decoded = "{\"id\":7}\t{\"total\":12}\n{\"id\":8}\t\n\t{\"total\":1,\"fax\":2}\n"

		registerSchema(t, target, "t-value", avroRecord("Value", "total"))
		runRecordSteps(t, target, []recordStep{
			{line: "produce t -i json -e", in: export, says: "0 records", err: `schema 1 does not give {"id":7}` + "\nTo copy each record with its own schemas, use --copy-schemas-from"},
			{line: "produce t -i json --copy-schemas-from " + target.SchemaRegistryURL(), in: export, err: "name the registry of the source cluster"},
			{line: "produce new --dry-run" + copying, in: export, says: "3 records would be written"},
			{line: "schema list new-key", err: "not found"},
			{line: "produce new" + copying, in: export, says: "registered version 2 of new-value with the id 1"},
			{line: "consume new -k -d", out: decoded},
			{line: "produce edited --value-subject :.x:edited-value" + copying, in: strings.Replace(export, `"fax":2`, `"fax":3`, 1), says: "version 1 of :.x:edited-value"},
			{line: "consume edited -d --from 2", out: `{"total":1,"fax":3}` + "\n"},
			{line: "produce t" + copying, in: export, says: "2 records", err: "set the compatibility level of t-value to NONE"},
			{line: "produce t" + copying, in: `{"valueBase64":"AAAAAGMC"}`, err: "has no schema 99"},
			{line: "produce t -i json --copy-schemas-from=", err: "is empty"},
		}...)

		// Within one registry, keys keep their ids, and a deleted version stays deleted.
		if err := registryClient(t, source).DeleteSchema(t.Context(), "t-value", 1, sr.SoftDelete); err != nil {
			t.Fatal(err)
		}
		runRecordSteps(t, source, []recordStep{
			{line: "produce same -i json --value-subject t-value", in: export, says: "2 records", err: "has no such field\nTo copy each record"},
			{line: "produce t" + copying, in: export},
			{line: "consume t -k -d", out: decoded + decoded},
			{line: "schema list t-value", out: "SUBJECT  VERSION  ID  TYPE\nt-value        2   3  AVRO\n"},
		}...)
	})
}

func TestCopyTellsSchemaIDsFromOtherData(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source, target := startBroker(t), startWithSchemas(t, "other string.avsc")
		created := registerSchema(t, source, "shop.Created", avroRecord("Created", "id"))
		registerSchema(t, source, "shop.Deleted", avroRecord("Deleted", "id"))
		guid, _ := hex.DecodeString("01" + strings.ReplaceAll(created.GUID, "-", ""))
		long := func(n uint64) string { return string(binary.BigEndian.AppendUint64(nil, n)) }
		encode := func(data string) string { return base64.StdEncoding.EncodeToString([]byte(data)) }
		in, want := fmt.Sprintf(`{"valueBase64":"Dg==","headers":[{"key":"__value_schema_id","valueBase64":%q}]}`, encode(string(guid))), "\t\x0e\n"
		for _, r := range []struct{ key, value, copied string }{
			{long(0x01000000), "\x00\x00\x00\x00\x01\x0e", "\x00\x00\x00\x00\x02\x0e"},
			{long(0x01808001), "\x00\x00\x00\x00\x02\x0e", "\x00\x00\x00\x00\x03\x0e"}, // this key fits schema 1
			{"\x00the UUID's rest", "\x00\x00\x00\x00\x01damaged", "\x00\x00\x00\x00\x02damaged"},
			{"plain", "text", "text"},
		} {
			in += fmt.Sprintf(`{"keyBase64":%q,"valueBase64":%q}`, encode(r.key), encode(r.value))
			want += r.key + "\t" + r.copied + "\n"
		}
		runRecordSteps(t, target, []recordStep{
			{line: "produce t -i json --schemas value --allow plain-values --copy-schemas-from " + source.SchemaRegistryURL(), in: in, says: "version 1 of shop.Deleted"},
			{line: "consume t -k", out: want},
			{line: "consume t -d -n 1", out: `{"id":7}` + "\n"},
		}...)
	})
}

func TestOnlyASubjectOrAnOptionGivesDataASchema(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source, target := startBroker(t), startWithSchemas(t, "other string.avsc")
		registerSchema(t, source, "customers-key", avroRecord("Key", "id"))
		registerSchema(t, source, "mixed-value", avroRecord("Other", "id", "total"))
		const id, newID, window = "\x00\x00\x00\x00\x01", "\x00\x00\x00\x00\x02", "\x00\x00\x01\x9b\x76\xda\xa8\x00"
		const threeBytes = "\x80\x88\x01" // an Avro long, or the end of a binary long
		for _, c := range []struct{ topic, flags, key, value, want, err string }{
			{topic: "customers", key: id + threeBytes, want: newID + threeBytes + "\t"},
			{topic: "dead-letters", key: id + "\x0e", err: "with --schemas"},
			{topic: "dead-letters", flags: "--schemas key", key: id + "\x0e", value: "text", want: newID + "\x0e\ttext"},
			{topic: "windowed-longs", key: id + threeBytes + window, want: id + threeBytes + window + "\t"},
			{topic: "windowed-avro", flags: "--key-subject k", key: id + "\x0e" + window, want: newID + "\x0e" + window + "\t"},
			{topic: "longs", key: id + threeBytes, err: "may be binary"},
			{topic: "longs", flags: "--schemas value", key: id + threeBytes, value: id + "\x0e", want: id + threeBytes + "\t" + newID + "\x0e"},
			{topic: "raw", flags: "--raw-keys", key: id + threeBytes, want: id + threeBytes + "\t"},
			{topic: "other-longs", key: id + "abc", want: id + "abc\t"},
			{topic: "uuids", key: "\x00the UUID's rest", want: "\x00the UUID's rest\t"},
			{topic: "counts", flags: "--schemas none", value: id + threeBytes, want: "\t" + id + threeBytes},
			{topic: "unknown-id", flags: "--schemas both", value: window, err: "has no schema 105334"},
			{topic: "mixed", value: id + "other", err: "does not fit schema 1"},
			{topic: "mixed", value: id + "\x0e", want: "\t" + newID + "\x0e"},
			{topic: "t", flags: "--schemas all", err: "key, value, both or none"},
		} {
			encode := base64.StdEncoding.EncodeToString
			in := fmt.Sprintf(`{"keyBase64":%q,"valueBase64":%q}`, encode([]byte(c.key)), encode([]byte(c.value)))
			line := fmt.Sprintf("produce -i json --copy-schemas-from %s %s %s", source.SchemaRegistryURL(), c.topic, c.flags)
			if runRecordSteps(t, target, recordStep{line: line, in: in, err: c.err}); c.err == "" {
				runRecordSteps(t, target, recordStep{line: "consume -k " + c.topic, out: c.want + "\n"})
			}
		}

		// consume has decoded the long by chance.
		must(t, source.Addr(), id+threeBytes+"|a", "produce t -k |")
		export := withRegistry(t, source, "", "consume t -d -o json")
		runRecordSteps(t, target, []recordStep{
			{line: "produce t -i json --value-subject other", in: export, err: "add --raw-keys"},
			{line: "produce t -i json --value-subject other --raw-keys", in: export},
			{line: "consume t -k", out: id + threeBytes + "\t" + id + "\x02a\n"},
			{line: "produce customers -i json -e --value-subject other --raw-keys", in: export},
			{line: "consume customers -k --from 1", out: id + threeBytes + "\t" + id + "\x02a\n"},
			{line: "produce t -i json --key-subject other --raw-keys", err: "does not go with"},
		}...)
	})
}

func TestCopyMakesNoOlderSchemaTheLatest(t *testing.T) {
	testutil.OnlyInFull(t, "it copies schemas between two registries seven times")
	simulate(t, func(t *testing.T) {
		source, target := startBroker(t), startBroker(t)
		var versions []sr.Schema
		var records []string
		for i, field := range []string{"a", "b", "c", "d"} {
			versions = append(versions, avroRecord("Value", fmt.Sprintf(`{"name":%q,"type":"long","default":0}`, field)))
			id := registerSchema(t, source, "t-value", versions[i]).ID
			records = append(records, fmt.Sprintf(`{"topic":"t","value":{%q:1},"valueSchema":"%d"}`, field, id))
		}
		for _, version := range []int{2, 4} {
			if err := registryClient(t, source).DeleteSchema(t.Context(), "t-value", version, sr.SoftDelete); err != nil {
				t.Fatal(err)
			}
		}
		registerSchema(t, target, "prepared-value", versions[2])
		for _, c := range []struct{ topic, fields string }{
			{"ordered", "abcd"}, {"old", "a"}, {"reversed", "dcba"}, {"prepared", "a"}, {"prepared", "ab"}, {"deleted", "b"}, {"withdrawn", "d"},
		} {
			var export, want string
			for _, field := range c.fields {
				export, want = export+records[field-'a'], want+fmt.Sprintf(`{"%c":1}`+"\n", field)
			}
			runRecordSteps(t, target, []recordStep{
				{line: "produce -i json " + c.topic + " --copy-schemas-from " + source.SchemaRegistryURL(), in: export},
				{line: fmt.Sprintf("consume -d %s --from -%d", c.topic, len(c.fields)), out: want},
			}...)
			if latest, err := registryClient(t, target).SchemaByVersion(t.Context(), c.topic+"-value", -1); err != nil || !strings.Contains(latest.Schema.Schema, `"c"`) {
				t.Errorf("%s: the latest version is %s, %v", c.topic, latest.Schema.Schema, err)
			}
		}
	})
}

func TestCopyKeepsTheLatestVersionOfAReference(t *testing.T) {
	simulate(t, func(t *testing.T) {
		source, target := startBroker(t), startBroker(t)
		registerSchema(t, source, "money", avroRecord("Money", "net"))
		newer := registerSchema(t, target, "money", avroRecord("Money", "net", "tax"))
		order := avroRecord("Order", `{"name":"price","type":"Money"}`)
		order.References = []sr.SchemaReference{{Name: "Money", Subject: "money", Version: 1}}
		registerSchema(t, source, "t-value", order)
		const value = `{"price":{"net":5}}` + "\n"
		withRegistry(t, source, value, "produce t -e")
		export, line := withRegistry(t, source, "", "consume t -o json"), "produce t -i json --copy-schemas-from "+source.SchemaRegistryURL()
		runRecordSteps(t, target, []recordStep{{line: line, in: export, says: "version 1 of money-copy-"}, {line: line, in: export}, {line: "consume t -d", out: value + value}}...)
		if latest, err := registryClient(t, target).SchemaByVersion(t.Context(), "money", -1); err != nil || latest.ID != newer.ID {
			t.Errorf("the latest version is %s, %v", latest.Schema.Schema, err)
		}
	})
}
