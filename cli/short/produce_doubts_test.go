package short_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestProduceStopsAtEachDoubtUnlessItIsAllowed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b, source := startBroker(t), startBroker(t)
		b.CreateTopic("t", 3, "retention.ms=86400000")
		registerSchema(t, b, "other", avroRecord("Value", "total"))
		registerSchema(t, source, "t-key", avroRecord("Key", "id"))
		withRegistry(t, source, `{"id":10007}|{"total":1}`, "produce t -k | --key-subject t-key") // the key has the size of a long
		const good = `{"topic":"t","partition":0,"offset":5,"value":null}` + "\n"
		for _, c := range []struct{ doubt, flags, record string }{
			{"expired", "", `{"value":"a","time":"2020-01-01T00:00:00Z"}`},
			{"unordered", "", `{"topic":"t","partition":0,"offset":4,"value":"a"}`},
			{"moved-keys", "", `{"topic":"t","partition":2,"key":"a","value":null}`},
			{"moved-keys", "", `{"partition":2,"key":"a","value":"b"}`},
			{"replaced-bytes", "", "{\"payload\":\"\ufffd\"}"},
			{"missing-values", "", `{"topic":"t","timestamp":null,"offset":7}`},
			{"plain-values", "--copy-schemas-from " + source.SchemaRegistryURL(), `{"key":null,"topic":"t","value":{"id":7}}`},
			{"foreign-ids", "--value-subject other", strings.Replace(withRegistry(t, source, "", "consume t -d -o json"), `"partition":0,`, "", 1)},
		} {
			line := "produce t -i json -X schema.registry.url=" + b.SchemaRegistryURL() + " " + c.flags
			_, says, err := run(t, b.Addr(), good+c.record+good, line)
			if text := fmt.Sprint(err); !strings.HasPrefix(says, "1 record written") || !strings.HasPrefix(text, "line 2: ") || !strings.HasSuffix(text, "--allow "+c.doubt) {
				t.Errorf("%s: %q, %v", c.doubt, says, err)
			}
			if _, says, err := run(t, b.Addr(), good+c.record, line+" --allow "+c.doubt); err != nil || !strings.HasPrefix(says, "2 records written") {
				t.Errorf("--allow %s: %q, %v", c.doubt, says, err)
			}
		}
		runRecordSteps(t, b, []recordStep{
			{line: "produce t --allow all a", err: "choose from expired"},
			{line: "produce t -i json", in: `{"topic":"t","partition":1,"key":"a","value":1} {"topic":"dlq","partition":2,"key":"a","value":1}`},
			{line: "produce t -i json --partitioner consistent", in: `{"partition":0,"key":"a","value":1}`},
			{line: "produce t -i json --keep-partitions", in: `{"partition":2,"key":"a","value":1}`},
			{line: "produce t -i json -p 0", in: `{"partition":2,"key":"a","value":1}`},
			{line: "produce new -i json", in: `{"partition":0,"key":"a","value":1}`},
		}...)
	})
}
