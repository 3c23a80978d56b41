package cluster

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

type doctorCluster struct {
	*clustertest.Cluster
	t *testing.T
}

// withDoctor runs a test on a cluster in simulated time.
func withDoctor(t *testing.T, o clustertest.Options, test func(*testing.T, doctorCluster)) {
	o.Settings = append(o.Settings, fewShards...)
	clustertest.Run(t, o, func(t *testing.T, c *clustertest.Cluster) { test(t, doctorCluster{c, t}) })
}

func doctorNodes(n int32, settings ...string) clustertest.Options {
	return clustertest.Options{Nodes: n, Settings: settings}
}

func withAuthorizer() clustertest.Options {
	return doctorNodes(1, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
}

// allow also closes a resource for all that no ACL allows.
func (c doctorCluster) allow(on *kadm.ACLBuilder, user string, operation kadm.ACLOperation) {
	c.must(c.admin().CreateACLs(c.t.Context(), on.ResourcePatternType(kadm.ACLPatternLiteral).Allow(user).AllowHosts().Operations(operation)))
}

func (c doctorCluster) must(_ any, err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c doctorCluster) admin() *kadm.Client { return kadm.NewClient(c.Client()) }

func (c doctorCluster) produce(client *kgo.Client, topic string, records int) {
	c.t.Helper()
	for range records {
		c.must(client.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic, Value: []byte("x")}).First())
	}
}

// send does not wait for the record, which may never be written.
func (c doctorCluster) send(topic string, bytes int) {
	c.Client(kgo.ClientID("shop"), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.UnknownTopicRetries(-1)).
		Produce(context.Background(), &kgo.Record{Topic: topic, Value: make([]byte, bytes)}, nil)
}

// member joins the group billing, which reads the topic orders.
func (c doctorCluster) member(id string, opts ...kgo.Opt) *kgo.Client {
	return c.Client(append(opts, kgo.ClientID(id), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())...)
}

func (c doctorCluster) consume(member *kgo.Client, records int) {
	c.t.Helper()
	for range records {
		c.must(nil, member.CommitRecords(c.t.Context(), member.PollRecords(c.t.Context(), 1).Records()...))
	}
}

// report has a line for each finding of the first running broker.
func (c doctorCluster) report() string {
	c.t.Helper()
	var r diagnosis.Report
	began := time.Now()
	if c.Get(c.Running()[0], diagnosis.ReportPath, &r); time.Since(began) > 5*time.Second {
		c.t.Errorf("the report took %v of simulated time", time.Since(began))
	}
	var text strings.Builder
	for _, f := range append(r.Problems, r.Notes...) {
		fmt.Fprintf(&text, "%s %s: %s | %s | %s\n", f.Severity, f.Check, f.Summary, f.Detail, f.Cure)
		if !strings.Contains(f.Cure, "docs/") && !strings.Contains(strings.ToLower(f.Cure), "run: ") || strings.Contains(fmt.Sprint(f), "%!") {
			c.t.Errorf("a finding is malformed, or has neither a command nor a page: %+v", f)
		}
	}
	for _, what := range r.Unchecked {
		fmt.Fprintln(&text, "unchecked:", what)
	}
	return text.String()
}

// finds waits for a report with lines that match, in this order. Without patterns, it waits for an empty report.
func (c doctorCluster) finds(lines ...string) {
	c.t.Helper()
	want := regexp.MustCompile(strings.Join(lines, `(?s:.*)`))
	c.Eventually("a report like "+want.String(), func() error {
		if got := c.report(); !want.MatchString(got) || lines == nil && got != "" {
			pass(5 * time.Second)
			return fmt.Errorf("got:\n%s", got)
		}
		return nil
	})
}
