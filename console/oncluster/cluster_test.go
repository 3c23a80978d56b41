package oncluster

import (
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// cluster is a cluster whose console the test opens on node 1.
type cluster struct {
	*clustertest.Cluster
	t *testing.T
}

func simulate(t *testing.T, o clustertest.Options, test func(*testing.T, cluster)) {
	o.Settings = append(o.Settings, "http.address=127.0.0.1:0", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3")
	clustertest.Run(t, o, func(t *testing.T, c *clustertest.Cluster) { test(t, cluster{c, t}) })
}

// pass lets simulated time go by.
func pass(d time.Duration) { <-time.After(d) }

var tags = regexp.MustCompile(`(?s)<svg.*?</svg>|<[^>]*>`)

// textOf is what a person reads.
func textOf(markup string) string {
	return strings.Join(strings.Fields(html.UnescapeString(tags.ReplaceAllString(markup, " "))), " ")
}

func (c cluster) open(path string) (status int, markup string) {
	c.t.Helper()
	return c.Node(1).Do(http.MethodGet, path, "")
}

// shows fails unless the text of a page has all parts now.
func (c cluster) shows(path string, parts ...string) {
	c.t.Helper()
	_, markup := c.open(path)
	if err := clustertest.Contains(textOf(markup), parts...); err != nil {
		c.t.Errorf("%s: %v", path, err)
	}
}

// comesToShow waits until the text of a page has all parts.
func (c cluster) comesToShow(path string, parts ...string) {
	c.t.Helper()
	c.Eventually(path, func() error {
		pass(2 * time.Second)
		_, markup := c.open(path)
		return clustertest.Contains(textOf(markup), parts...)
	})
}

// post sends a form, and returns the text of the page that follows.
func (c cluster) post(path, form string) string {
	c.t.Helper()
	status, markup := c.Node(1).Do(http.MethodPost, path, form, "Content-Type", "application/x-www-form-urlencoded")
	if status >= http.StatusBadRequest {
		c.t.Fatalf("%s has the status %d: %s", path, status, textOf(markup))
	}
	return textOf(markup)
}

func (c cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c cluster) write(client *kgo.Client, topic string, partition int32, count int) {
	c.t.Helper()
	var records []*kgo.Record
	for range count {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte("x")})
	}
	c.must(client.ProduceSync(c.t.Context(), records...).FirstErr())
}

func (c cluster) member(group, topic string, opts ...kgo.Opt) *kgo.Client {
	return c.Client(append(opts, kgo.ClientID(group), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
}

func (c cluster) consume(member *kgo.Client, records int) {
	c.t.Helper()
	for range records {
		c.must(member.CommitRecords(c.t.Context(), member.PollRecords(c.t.Context(), 1).Records()...))
	}
}
