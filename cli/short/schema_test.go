package short_test

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/short"
)

const schemaFiles = "testdata/schemas/"

// startWithSchemas registers schemas, given as "SUBJECT FILE [FLAGS]". Their ids count from 1.
func startWithSchemas(t *testing.T, schemas ...string) *simulatedBroker {
	t.Helper()
	b := startBroker(t)
	for _, s := range schemas {
		must(t, b.Addr(), "", "schema register --registry "+b.SchemaRegistryURL()+" "+strings.Replace(s, " ", " "+schemaFiles, 1))
	}
	return b
}

func TestSchemaCommands(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const head, first, second = "SUBJECT  VERSION  ID  TYPE\n", "a/b?           1   1  AVRO\n", "a/b?           2   2  AVRO\n"
		runRecordSteps(t, startBroker(t), []recordStep{
			{line: "schema list", out: "no schemas\n"},
			{line: "schema check a/b? " + schemaFiles + "order.avsc", out: schemaFiles + "order.avsc is valid, and a/b? has no versions yet\n"},
			{line: "schema check a/b? " + schemaFiles + "person.json --type avro", err: "invalid AVRO schema"},
			{line: "schema register a/b? " + schemaFiles + "order.avsc", out: head + first},
			{line: "schema check a/b? " + schemaFiles + "order-2.json", out: schemaFiles + "order-2.json is compatible with a/b?\n"},
			{line: "schema check a/b? " + schemaFiles + "string.avsc", err: "is not compatible with a/b?\n  "},
			{line: "schema register a/b? " + schemaFiles + "string.avsc", err: "incompatible"},
			{line: "schema register a/b? " + schemaFiles + "order-2.json", out: head + second},
			{line: "schema register a/b? " + schemaFiles + "order.avsc", out: head + first},
			{line: "schema list", out: head + second},
			{line: "schema list a/b?", out: head + first + second},
			{line: "schema register k " + schemaFiles + "string.avsc", out: head + "k              1   3  AVRO\n"},
			{line: "schema get k", out: "\"string\"\n"},
			{line: "schema get --id 3", out: "\"string\"\n"},
			{line: "schema get k --version 2", err: "not found"},
			{line: "schema get", err: "usage"},
			{line: "schema register p " + schemaFiles + "payment.proto", err: "has no reference"},
		}...)
	})
}

func TestRecordsWithSchemas(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startWithSchemas(t, "a-value order.avsc", "a-value order-2.json", "a-key string.avsc", "j-value person.json",
			"money imports/shop/money.proto", "p-value payment.proto --reference shop/money.proto=money@1", "list-value array.avsc", "u-value union.avsc")
		runRecordSteps(t, b, []recordStep{
			{line: "produce a -e -k : --value-version 1", in: `42:{"id":1}`},
			{line: "consume a -k", out: "\x00\x00\x00\x00\x03\x0442\t\x00\x00\x00\x00\x01\x02\n"},
			{line: "produce a -e", in: "[\n{\"id\":\n2},\n{\"id\":\"x\"}]", says: "1 record written", err: "line 4: value: does not fit version 2 of a-value: $.id"},
			{line: "produce a -e -i json", in: `{"key":"gone","value":null}`},
			{line: "produce a", in: "plain\n\x00\x00\x00\x00\x63?\n"},
			{line: "consume a -k -d", out: "\"42\"\t{\"id\":1}\n\t{\"id\":2,\"note\":\"\"}\n\"gone\"\t\n\tplain\n\t\x00\x00\x00\x00\x63?\n", says: "offset 4 of a-0 is not decoded: schema 99"},
			{line: "consume a -d -g audit", out: "{\"id\":1}\n{\"id\":2,\"note\":\"\"}\n\nplain\n", err: "offset 4 of a-0 cannot be decoded"},
			{line: "consume a --decode=false -g audit -n 1", out: "\x00\x00\x00\x00\x63?\n"},
			{line: "produce j -e -k :", in: "k:{\"name\": 1}\nk:{}", err: "line 2: value: does not fit version 1 of j-value"},
			{line: "consume j -k -d", out: "k\t{\"name\":1}\n"},
			{line: `produce p --value-message Payment {"total":{"cents":5}}`},
			{line: "consume p -d", out: `{"total":{"cents":5}}` + "\n"},
			{line: `produce p -e {"total":{}}`, err: "The default message is shop.Key; --value-message chooses one of shop.Payment"},
			{line: "schema check p-value " + schemaFiles + "payment.proto", err: "has --reference shop/money.proto=money@1"},
			{line: "schema register new " + schemaFiles + "payment.proto", err: "add --reference NAME=SUBJECT"},
			{line: "produce list -e [1,2] []"},
			{line: "consume list -d", out: "[1,2]\n[]\n"},
			{line: `produce u -e {"long":1}`},
			{line: "produce other -e {}", err: "gregor schema register"},
		}...)

		export := func(line string) string {
			return must(t, b.Addr(), "", "consume -o json --registry "+b.SchemaRegistryURL()+" "+line)
		}
		edited := strings.Replace(export("p"), `"cents":5`, `"cents":6`, 1)
		runRecordSteps(t, b, []recordStep{
			{line: "produce copy -i json", in: export("a")},
			{line: "consume copy -k", out: must(t, b.Addr(), "", "consume a -k")},
			{line: "produce p -i json", in: edited, err: "the decoded value was edited"},
			{line: "produce p -i json -e", in: edited},
			{line: "consume p -d --from 1", out: `{"total":{"cents":6}}` + "\n"},
			{line: "produce u -i json -e", in: export("u")},
			{line: "consume u", out: strings.Repeat("\x00\x00\x00\x00\x08\x02\x02\n", 2)},
			{line: "produce a -i json -e", in: export("a --decode=false"), err: "line 1: key: the data is encoded already"},
			{line: "consume p -n 1 --value-message Payment --proto " + schemaFiles + "payment.proto -I " + schemaFiles + "imports", out: `{"total":{"cents":5}}` + "\n"},
		}...)
	})
}

func TestProduceSaysWhyARecordWasRejected(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startWithSchemas(t, "people-value person.json")
		must(t, b.Addr(), "", "topic create people -c value.schema.validation=json")
		must(t, b.Addr(), "", "topic create accounts -c cleanup.policy=compact")
		const valid, reason = `{"name":1}` + "\n", "The value does not fit version 1 of people-value: /name is required."
		runRecordSteps(t, b, []recordStep{
			{line: "produce accounts hello", err: "cannot accept message without key"},
			{line: "produce people", in: valid + valid + "{}\n" + valid, err: "line 3: " + reason},
			{line: "produce people -X batch.size=0", in: valid + "{}\n", err: "line 2: " + reason},
		}...)
	})
}

func TestEncodingAgainKeepsTheBranchesOfUnions(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startWithSchemas(t, "t-value events.avsc", "top-value union.avsc")
		runRecordSteps(t, b, []recordStep{
			{line: "produce top -e", in: `{"long":1}`},
			{line: "produce top -e -i json", in: `{"value":2,"valueType":"long"} {"value":{"long":3},"valueType":"long"}`},
			{line: "consume top -d", out: `{"long":1}` + "\n" + `{"long":2}` + "\n" + `{"long":3}` + "\n"},
		}...)
		const events = `[null,{"int":1},{"long":1},{"long":5000000000},{"string":"OPEN"},{"State":"OPEN"},{"shop.Created":{"id":1,"note":"a"}},{"shop.Deleted":{"id":1}}]` + "\n"
		runRecordSteps(t, b, recordStep{line: "produce t -e", in: events}, recordStep{line: "consume t -d", out: events})
		runRecordSteps(t, b, []recordStep{
			{line: "produce copy -i json --value-subject t-value", in: must(t, b.Addr(), "", "consume t -o json --registry "+b.SchemaRegistryURL())},
			{line: "consume copy", out: must(t, b.Addr(), "", "consume t")},
		}...)
	})
}

func TestProtobufWithoutARegistry(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const file, imports, messages = " --proto " + schemaFiles + "payment.proto", " -I " + schemaFiles + "imports", " --key-message Key --value-message shop.Payment"
		const lines = "{\"id\":1}\t{\"total\":{\"cents\":5}}\n{\"id\":0}\t{}\n"
		runRecordSteps(t, startBroker(t), []recordStep{
			{line: "produce t" + file, err: "name the directory that has shop/money.proto with -I"},
			{line: "produce t" + file + imports, err: "--value-message: choose one of the messages shop.Key, shop.Payment"},
			{line: "produce t -k |" + file + imports + messages, in: strings.ReplaceAll(lines, "\t", "|")},
			{line: "consume t -k", out: "\x08\x01\t\x0a\x02\x08\x05\n\t\n"},
			{line: "consume t -k" + file + imports + messages, out: lines},
			{line: "produce t --dry-run --proto shop/money.proto" + imports, in: `{"cents":5}`, says: "1 record"},
		}...)
	})
}

func TestProduceDoesNotSkipRulesSilently(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		for _, kind := range []string{"domainRules", "encodingRules"} {
			body := `{"schema":"\"long\"","ruleSet":{"` + kind + `":[{"name":"hide","kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT"}]}}`
			resp, err := httpClient(t).Post(b.SchemaRegistryURL()+"/subjects/"+kind+"/versions", "application/json", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()
			runRecordSteps(t, b, []recordStep{
				{line: "produce t 1 --value-subject " + kind, err: "has rules"},
				{line: "produce t 1 --ignore-rules --value-subject " + kind, says: "1 record written"},
			}...)
			export, copying := must(t, b.Addr(), "", "consume t -o json --from -1"), "produce copy -i json --value-subject copy-"+kind+" --copy-schemas-from "+b.SchemaRegistryURL()
			runRecordSteps(t, b, []recordStep{
				{line: copying, in: export, err: "has rules"},
				{line: copying + " --ignore-rules", in: export, says: "1 record written"},
				{line: "produce copy 1 --value-subject copy-" + kind, err: "has rules"},
			}...)
		}
	})
}

type fakeTerminal struct{ strings.Builder }

func (*fakeTerminal) SetStatus(string) {}

func runOnTerminal(t *testing.T, args ...string) (string, error) {
	var screen fakeTerminal
	root := &cobra.Command{Use: "gregor"}
	root.AddCommand(short.Commands(&cli.Session{Out: &screen, Err: &screen, Dial: dialer(t)})...)
	root.SetArgs(args)
	err := root.ExecuteContext(t.Context())
	return screen.String(), err
}

func TestTerminalDecodesIfItCan(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startWithSchemas(t, "t-value order.avsc")
		runRecordSteps(t, b, recordStep{line: `produce t -e {"id":1}`})
		for registry, want := range map[string]string{b.SchemaRegistryURL(): `{"id":1}`, "ftp://": "but are not decoded"} {
			screen, err := runOnTerminal(t, "consume", "t", "-b", b.Addr(), "-X", "schema.registry.url="+registry)
			if err != nil || !strings.Contains(screen, want) {
				t.Errorf("%s: %q, %v", registry, screen, err)
			}
		}
	})
}

func TestShellCompletesSubjects(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startWithSchemas(t, "orders-value order.avsc", "other order.avsc")
		if got := outputOf(t, "__complete schema get --registry "+b.SchemaRegistryURL()+" or"); !strings.HasPrefix(got, "orders-value\n:") {
			t.Error(got)
		}
	})
}

func TestAmbiguousAndRoundedNumbersAreRejected(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		registerSchema(t, b, "t-value", avroRecord("Pay", `{"name":"sum","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}`))
		registerSchema(t, b, "ids-value", avroRecord("Pay", "id", "sum"))
		withRegistry(t, b, `{"id":1234567890123456789,"sum":1}`, "produce ids -e")
		export := withRegistry(t, b, "", "consume ids -d -o json")
		runRecordSteps(t, b, []recordStep{
			{line: "produce t -e", in: `{"sum":"9.0"} {"sum":"09"}`, says: "1 record written", err: `the decimal "09" is ambiguous`},
			{line: "consume t -d", out: `{"sum":9.00}` + "\n"},
			{line: "produce ids -i json -e", in: strings.Replace(export, `789,"sum":1`, `800,"sum":2`, 1), err: "line 1: value: the number 1234567890123456789 has been rounded"},
			{line: "produce ids -i json -e", in: strings.Replace(export, `"sum":1`, `"sum":2`, 1)},
			{line: "consume ids -d --from 1", out: `{"id":1234567890123456789,"sum":2}` + "\n"},
		}...)
	})
}
