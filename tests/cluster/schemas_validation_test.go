package cluster

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	validatesRecords = "value.schema.validation=record"
	onlyReports      = "schema.validation.action=report"
	centsInAvro      = `{"type":"record","name":"Money","fields":[{"name":"cents","type":"int"}]}`
)

// validating writes to the topics that one broker leads.
type validating struct {
	t      *testing.T
	leader *clustertest.Node
	client *kgo.Client
	// producer is nil for batches without idempotence.
	producer *protocol.Producer
}

func validatingAt(t *testing.T, n *clustertest.Node, application string) validating {
	return validating{t: t, leader: n, client: n.Client(kgo.ClientID(application))}
}

// withValidation has broker 3 lead the registry alone, and broker 2 the topics.
func withValidation(t *testing.T, test func(*testing.T, *clustertest.Cluster, validating)) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: []string{"http.address=127.0.0.1:0"}}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopicOn("_schemas", [][]int32{{3}}, "cleanup.policy=compact")
		test(t, c, validatingAt(t, c.Node(2), "shop"))
	})
}

func (v validating) create(topic string, settings ...string) {
	v.leader.CreateTopicOn(topic, [][]int32{{v.leader.ID()}}, settings...)
}

type registeredSchema struct {
	ID   int32
	GUID string
}

// register takes more members of the request as JSON.
func (v validating) register(subject, format, schema string, more ...string) (s registeredSchema) {
	v.t.Helper()
	body := "{" + strings.Join(append(more, fmt.Sprintf(`"schemaType":%q,"schema":%q`, format, schema)), ",") + "}"
	response := wantRegistry(v.t, v.leader, "POST", "/subjects/"+subject+"/versions", json.RawMessage(body), http.StatusOK)
	if err := json.Unmarshal([]byte(response), &s); err != nil {
		v.t.Fatal(err)
	}
	return s
}

func (s registeredSchema) value(payload string) string {
	return string(decode.Join(s.ID, []byte(payload)))
}

func (s registeredSchema) header(indexes string) string {
	guid, _ := hex.DecodeString(strings.ReplaceAll(s.GUID, "-", ""))
	return "\x01" + string(guid) + indexes
}

func (v validating) send(topic string, records ...protocol.Record) kmsg.ProduceResponseTopicPartition {
	v.t.Helper()
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli(), Codec: protocol.LZ4, Producer: v.producer}, records)
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: topic, TopicID: v.leader.Image().Topic(topic).ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}},
	}}}
	resp, err := req.RequestWith(v.t.Context(), v.client.Broker(int(v.leader.ID())))
	if err != nil {
		v.t.Fatal(err)
	}
	return resp.Topics[0].Partitions[0]
}

// expect takes a part of the reason for a rejection, or "" for success.
func (v validating) expect(topic, value, reason string, schemaHeaders ...string) {
	v.t.Helper()
	record := protocol.Record{Value: []byte(value)}
	for _, header := range schemaHeaders {
		record.Headers = append(record.Headers, protocol.RecordHeader{Key: []byte(decode.ValueHeader), Value: []byte(header)})
	}
	switch got := v.send(topic, record); {
	case got.ErrorMessage == nil && (reason != "" || got.ErrorCode != 0):
		v.t.Errorf("%s, %q: error code %d, want %q", topic, value, got.ErrorCode, reason)
	case got.ErrorMessage != nil && (reason == "" || got.ErrorCode != kerr.InvalidRecord.Code || !strings.Contains(*got.ErrorMessage, reason)):
		v.t.Errorf("%s, %q: error code %d with %q, want %q", topic, value, got.ErrorCode, *got.ErrorMessage, reason)
	}
}

func TestValidationOfEachFormat(t *testing.T) {
	withValidation(t, func(_ *testing.T, _ *clustertest.Cluster, v validating) {
		other := v.register("other-value", "AVRO", `"long"`)
		for _, f := range []struct{ format, schema, indexes, payload string }{
			{"AVRO", centsInAvro, "", "\x80\x01"},
			{"PROTOBUF", `syntax = "proto3"; message Key {} message Money { int32 cents = 1; }`, "\x02\x02", "\x08\x40"},
			{"JSON", `{"required":["cents"]}`, "", `{"cents":64}`},
		} {
			topic := f.format
			v.create(topic, validatesRecords, "batch.validation=relaxed")
			s := v.register(topic+"-value", f.format, f.schema)
			whole, header := s.value(f.indexes+f.payload), s.header(f.indexes)
			v.expect(topic, whole, "")
			v.expect(topic, whole[:len(whole)-1], "does not fit version 1 of "+topic+"-value")
			v.expect(topic, f.payload, "has no schema id")
			v.expect(topic, other.value("\x02"), "has the schema id 1, which is not in the subject "+topic+"-value.")
			v.expect(topic, f.payload, "", header)
			v.expect(topic, f.payload, "", header, header)
			v.expect(topic, f.payload, "", s.value(f.indexes))
			v.expect(topic, f.payload, "has a schema GUID, which is not in", header, other.header(""))
			v.expect(topic, f.payload, "", other.header(""), header)
			v.expect(topic, f.payload, "has a schema GUID, which is not in", other.header(""))
			v.expect(topic, whole, "does not fit", header)

			v.create(topic+".id", "value.schema.validation= ID", "value.schema.subjects=absent, "+topic+"-value", "compression.type=gzip")
			v.expect(topic+".id", whole[:len(whole)-1], "")
			v.expect(topic+".id", other.value("\x02"), "not in the subjects")
			v.leader.WantValues(topic+".id", whole[:len(whole)-1])
		}
	})
}

func TestValidationNamesTheInvalidRecordsOfABatch(t *testing.T) {
	withValidation(t, func(t *testing.T, _ *clustertest.Cluster, v validating) {
		v.create("t", validatesRecords, "key.schema.validation=id")
		key := []byte(v.register("t-key", "AVRO", `"int"`).value("\x02"))
		tombstone := protocol.Record{Key: key}
		got := v.send("t", tombstone, protocol.Record{OffsetDelta: 1, Key: []byte("k")}, protocol.Record{OffsetDelta: 2, Key: key, Value: []byte{}})
		var named string
		for _, r := range got.ErrorRecords {
			named += fmt.Sprintln(r.RelativeOffset, *r.ErrorMessage)
		}
		if err := clustertest.Contains(named, "1 The key has no schema id", "2 The value has no schema id"); err != nil || len(got.ErrorRecords) != 2 {
			t.Errorf("the response names %q", named)
		}
		if got := v.send("t", tombstone); got.ErrorCode != 0 || got.BaseOffset != 0 {
			t.Errorf("the tombstone alone: %+v", got)
		}
	})
}

func TestValidationOfWindowedKeys(t *testing.T) {
	withValidation(t, func(t *testing.T, _ *clustertest.Cluster, v validating) {
		timestamp := string(binary.BigEndian.AppendUint64(nil, uint64(time.Now().UnixMilli())))
		roundDouble := string(binary.LittleEndian.AppendUint64(nil, math.Float64bits(12.5)))
		for topic, f := range map[string]struct{ level, format, schema, payload string }{
			"avro":     {"record", "AVRO", centsInAvro, "\x80\x01"},
			"protobuf": {"record", "PROTOBUF", `syntax = "proto3"; message Money { int32 cents = 1; }`, "\x00\x08\x40"},
			"json":     {"record", "JSON", `{"required":["cents"]}`, `{"cents":64}`},
			"plain":    {"json", "JSON", `{"required":["cents"]}`, `{"cents":64}`},
		} {
			v.create(topic, "key.schema.validation="+f.level)
			key := v.register(topic+"-key", f.format, f.schema).value(f.payload)
			if f.level == "json" {
				key = f.payload
			}
			for key, isValid := range map[string]bool{
				key + timestamp: true, key + timestamp + timestamp: true, key[:len(key)-1] + timestamp: false, key + roundDouble: false,
			} {
				if got := v.send(topic, protocol.Record{Key: []byte(key)}); (got.ErrorCode == 0) != isValid {
					t.Errorf("%s, %q: error code %d", topic, key, got.ErrorCode)
				}
			}
		}
	})
}

func TestValidationOfAQuietTopic(t *testing.T) {
	testutil.OnlyInFull(t, "runs a cluster for 40 seconds")
	withValidation(t, func(t *testing.T, c *clustertest.Cluster, v validating) {
		v.create("t", "value.schema.validation=json")
		v.register("t-value", "JSON", `{}`)
		v.expect("t", `{}`, "")
		wantRegistry(t, v.leader, "PUT", "/config/t-value", map[string]string{"compatibility": "NONE"}, http.StatusOK)
		v.register("t-value", "JSON", `{"required":["cents"]}`)
		time.Sleep(20 * time.Second)
		v.expect("t", `{}`, "/cents is required")
		c.Kill(3)
		time.Sleep(20 * time.Second)
		v.expect("t", `{"cents":1}`, "")
	})
}

func TestValidationFindsSubjects(t *testing.T) {
	withValidation(t, func(t *testing.T, _ *clustertest.Cluster, v validating) {
		v.create("t", validatesRecords, "value.schema.subjects=t-*,:.staging:t-value,alias")
		v.expect("t", v.register("t-shop.Paid", "AVRO", `"int"`).value("\x02"), "")
		staged := v.register(":.staging:t-value", "AVRO", `"string"`)
		v.expect("t", staged.value("\x02a"), "") // The context has given out the same id again.
		v.expect("t", staged.value("\x02"), "")

		money := v.register("money", "AVRO", centsInAvro)
		v.expect("t", money.value("\x02"), "is not in the subjects")
		wantRegistry(t, v.leader, "PUT", "/config/alias", map[string]string{"alias": "money"}, http.StatusOK)
		v.expect("t", money.value("\x02"), "")

		order := v.register("t-Order", "AVRO", `{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"}]}`,
			`"references":[{"name":"Money","subject":"money","version":1}]`)
		wantRegistry(t, v.leader, "DELETE", "/subjects/t-Order", nil, http.StatusOK)
		v.expect("t", order.value("\x02"), "")
		v.expect("t", order.value("\x82"), "/total/cents is cut off")
		wantRegistry(t, v.leader, "DELETE", "/subjects/t-Order?permanent=true", nil, http.StatusOK)
		v.expect("t", registeredSchema{ID: 999}.value(""), "is not in") // causes a refresh
		v.expect("t", order.value("\x02"), "is not in")
	})
}

func TestValidationAcceptsANewSchemaAtOnce(t *testing.T) {
	withValidation(t, func(t *testing.T, c *clustertest.Cluster, v validating) {
		v.create("t", validatesRecords)
		for id := int32(1); id <= 60; id++ {
			v.expect("t", registeredSchema{ID: id}.value("x"), "is not in the subject")
			validating{t: t, leader: c.Node(1 + id%3)}.register("t-value", "AVRO", fmt.Sprintf(`{"type":"fixed","name":"F","size":1,"doc":"%d"}`, id))
			v.expect("t", registeredSchema{ID: id}.value("x"), "")
		}
	})
}

func TestValidationOfPlainJSON(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		v := validatingAt(t, c.Node(1), "shop")
		v.create("t", "value.schema.validation=json", "value.schema.subjects=t-*")
		v.expect("t", `{}`, "needs a JSON Schema") // before the registry has a topic
		first := v.register("t-value", "JSON", `{"additionalProperties":false,"properties":{"a":{"type":"integer"}}}`)
		v.expect("t", `{"a":1}`, "")
		v.expect("t", `{"a":"1"}`, "/a violates type")
		v.expect("t", `{"b":1}`, "violates additionalProperties")
		v.expect("t", ``, "is not JSON")
		v.expect("t", first.value(`{"a":1}`), "seems to begin with a schema id")
		v.register("t-value", "JSON", `{"additionalProperties":false,"properties":{"a":{"type":"integer"},"b":{}}}`)
		v.expect("t", `{"b":1}`, "")
		wantRegistry(t, v.leader, "DELETE", "/subjects/t-value/versions/2", nil, http.StatusOK)
		v.expect("t", `{"c":1}`, "does not fit version 1")
	})
}

func TestEncryptionLowersTheValidation(t *testing.T) {
	withValidation(t, func(_ *testing.T, _ *clustertest.Cluster, v validating) {
		v.create("t", validatesRecords, "value.schema.subjects=whole,fields")
		whole := v.register("whole", "AVRO", `"int"`, `"ruleSet":{"encodingRules":[{"name":"secret","type":"ENCRYPT_PAYLOAD"}]}`)
		fields := v.register("fields", "JSON", `{"properties":{"card":{"pattern":"^[0-9]{16}$","confluent:tags":["PII"]}}}`,
			`"ruleSet":{"domainRules":[{"name":"secret","type":"ENCRYPT","tags":["PII"]}]}`)
		v.expect("t", whole.value("ciphertext"), "")
		v.expect("t", fields.value(`{"card":"ciphertext"}`), "")
		v.expect("t", fields.value(`{"card":`), "is not JSON")
	})
}

func TestSettingsForValidation(t *testing.T) {
	withValidation(t, func(t *testing.T, _ *clustertest.Cluster, v validating) {
		admin := kadm.NewClient(v.client)
		set := func(topic, key, value, want string) {
			t.Helper()
			got, err := admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
			if err != nil || (got[0].Err == nil) != (want == "") || !strings.Contains(got[0].ErrMessage, want) {
				t.Errorf("%s=%s: %+v, %v; want %q", key, value, got, err, want)
			}
			time.Sleep(time.Second) // Another broker may have responded.
		}
		v.create("t")
		set("t", "confluent.value.schema.validation", "true", "gregor's setting is value.schema.validation")
		set("t", "redpanda.key.schema.id.validation", "true", "gregor's setting is key.schema.validation")
		set("t", "confluent.value.subject.name.strategy", "x", "gregor's setting is value.schema.subjects")
		set("t", "value.schema.validation", "true", "none, id, record, json")
		set("_schemas", "value.schema.validation", "json", "not allowed for the internal topic")
		set("t", "value.schema.validation", "id", "")
		v.expect("t", "text", "no schema id")
		set("t", "value.schema.validation", "none", "")
		v.expect("t", "text", "")

		rule := kadm.AlterConfig{Name: "topic.rule.validated", Value: new("topics:shop.* value.schema.validation:record|json")}
		if _, err := admin.AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{rule}); err != nil {
			t.Fatal(err)
		}
		if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "shop.orders"); !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("a topic without the setting that a rule demands: %v", err)
		}
		v.create("shop.orders", validatesRecords)
		set("shop.orders", "value.schema.validation", "none", "topic.rule.validated")
	})
}

func TestValidationNamesTheApplications(t *testing.T) {
	withValidation(t, func(t *testing.T, c *clustertest.Cluster, shop validating) {
		shop.create("watched", validatesRecords, onlyReports)
		shop.create("strict", validatesRecords)
		s := shop.register("watched-value", "JSON", `{"properties":{"<b>":{"type":"string","pattern":"^(?!x)"}}}`)
		wrongType := []byte(s.value(`{"<b>":4711}`))
		shop.send("watched", protocol.Record{Value: wrongType}, protocol.Record{OffsetDelta: 1, Value: wrongType}, protocol.Record{OffsetDelta: 2})
		shop.expect("watched", s.value(`{"<b>":"a"}`), "")
		shop.expect("strict", "text", "no schema id")
		validatingAt(t, shop.leader, "billing").expect("watched", "text", "")
		if err := shop.leader.TryProduce("strict", []string{"text"}, kgo.ClientID("sensor"), kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.NoAck())); err != nil {
			t.Fatal(err)
		}
		if _, open := shop.leader.Do("GET", "/metrics", ""); strings.Contains(open, `"watched"`) {
			t.Error("/metrics names a topic")
		}
		shop.leader.AwaitPage("/metrics/kafka", `gregor_schema_validation_valid_records_total{topic="watched"} 1`,
			`{application="shop",outcome="reported",reason="invalid_payload",topic="watched"} 2`,
			`{application="shop",outcome="in_doubt",reason="undecidable",topic="watched"} 1`,
			`{application="sensor",outcome="rejected",reason="no_schema_id",topic="strict"} 1`)
		c.Node(1).AwaitPage("/ui/topics/watched/validation", ">billing<", ">shop<", "Reported", "Accepted in doubt", "/&lt;b&gt; violates type")
		c.AwaitLine("SCHEMA_VALIDATION_REPORTED.*billing")

		found := c.Node(1).Doctor().Diagnose(t.Context(), auth.Requester{}).Findings()
		found = slices.DeleteFunc(found, func(f diagnosis.Finding) bool { return f.Scope != diagnosis.OfApplications })
		want := [][]string{
			{"warning shop", "would reject (topic watched)", "2 records on broker 2", "/<b> violates type"},
			{"warning billing", "would reject (topic watched)", "1 record on", "no schema id"},
			{"note shop", "in doubt (topic watched)", "lookahead"},
			{"warning shop", "rejects a producer's records (topic strict)", "no schema id"},
			{"warning sensor", "rejects a producer's records (topic strict)"},
		}
		for _, parts := range want {
			matches := func(f diagnosis.Finding) bool {
				return clustertest.Contains(fmt.Sprintln(f.Severity, f.Application, f.Summary, f.Detail), parts...) == nil
			}
			if len(found) != len(want) || !slices.ContainsFunc(found, matches) {
				t.Fatalf("want %d findings, one with %q: %+v", len(want), parts, found)
			}
		}
	})
}

func TestValidationPageAndItsPermissions(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		const page = "/ui/topics/t/validation"
		const hidden = ", or there is no such schema. For details, the producer needs READ"
		u := startConsoleUser(t, c)
		v := validatingAt(t, u.node, "shop")
		u.grant(topicRight(metadata.ACLWrite, "_schemas"))
		own, foreign := v.register("t-value", "JSON", `{"required":["cents"]}`), v.register("payroll-value", "JSON", `{"required":["salary"]}`)
		v.register(":.hr:t-value", "JSON", `{"required":["salary"]}`)
		u.clear()
		u.grant(topicRight(metadata.ACLAll, "t"))
		u.sees(page, "This topic has no schema validation", `value="report" selected`)
		u.needs(topicRight(metadata.ACLAlterConfigs, "t"), page, onlyReports+"&"+validatesRecords, `value="report" selected`, `value="record" selected`)
		v.expect("t", "text", "")

		for _, subjects := range []string{":.hr:t-value", ":.absent:t-value", "pay*", "absent*"} {
			u.sends(page, "answer=yes&value.schema.validation=json&value.schema.subjects="+subjects, "The setting was applied")
			v.expect("t", "{}", hidden)
		}
		u.sends(page, "answer=yes&schema.validation.action=reject&value.schema.subjects=*&"+validatesRecords, `value="reject" selected`)
		v.expect("t", own.value("{}"), "/cents is required")
		v.expect("t", foreign.value("{}"), hidden)
		u.grant(topicRight(metadata.ACLRead, "_schemas/payroll-value"))
		v.expect("t", foreign.value("{}"), "version 1 of payroll-value: /salary is required")
		validatingAt(t, u.node, "gregor-forward-1").expect("t", foreign.value("{}"), hidden)

		u.grant(topicRight(metadata.ACLRead, "_schemas/t-value"))
		u.sends(page, "answer=yes&value.schema.validation=json", "The setting was applied")
		u.sends("/ui/topics/t/write", `value={"cents":1}`, "The record was written")
		u.sends("/ui/topics/t/write", "value={}&value-as=text", "/cents is required")

		u.sends(page, onlyReports+"&value.schema.validation=none", "Schema validation is off")
		if left := u.node.Image().Topic("t").Configs; len(left) > 0 {
			t.Errorf("the topic still has %v", left)
		}
		u.clear()
		if text := u.sees(page) + u.sees("/ui/"); strings.Contains(text, "is required") {
			t.Error("a user without DESCRIBE on the topic sees a reason")
		}
		u.grant(topicRight(metadata.ACLDescribe, "t"))
		u.sees(page, "is required", "settings cannot be shown")
	})
}
