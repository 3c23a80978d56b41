package short_test

import "testing"

func TestConsumeFormat(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.CreateTopic("t", 1, "message.timestamp.after.max.ms=9223372036854775807")
		must(t, b.Addr(), `{"key":"ada","value":"{\"id\":12345678901234567890,\"who\":{\"name\":\"A\\\"da\"}}","time":"2099-01-02T03:04:05Z","headers":[{"key":"h","value":"1"},{"key":"h","value":"2"}]}
{"value":"{{.Key}}"}`, "produce t --input json")
		runRecordSteps(t, b, []recordStep{
			{line: `consume t --format {{.Topic}}-{{.Partition}}@{{.Offset}}\t{{.Key}}`, out: "t-0@0\tada\nt-0@1\t\n"},
			{line: `consume t --from 1 --format {{.Value}}`, out: "{{.Key}}\n"},
			{line: `consume t -n 1 --format {{.Time}},{{.Time.Unix}}`, out: "2099-01-02T03:04:05.000Z,4071006245\n"},
			{line: `consume t --format {{"h"|.Header}},{{"id"|.Field}},{{"who.name"|.Field}},{{"who.age"|.Field}}`, out: "2,12345678901234567890,A\"da,\n,,,\n"},
			{line: `consume t --format {{.offset}}`, err: "can't evaluate field offset"},
			{line: `consume t --format {{.Offset`, err: "unclosed action"},
			{line: `consume t --format %o`, err: "prints nothing of a record"},
			{line: `consume t --format {{.Key}} -o json`, err: "does not go with"},
		}...)
	})
}
