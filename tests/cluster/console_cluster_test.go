package cluster

import (
	"html"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// consoleCluster is a cluster whose console the test opens on node 1.
type consoleCluster struct {
	*clustertest.Cluster
	t *testing.T
}

func withConsole(t *testing.T, o clustertest.Options, test func(*testing.T, consoleCluster)) {
	o.Settings = slices.Concat(o.Settings, fewShards, []string{"http.address=127.0.0.1:0"})
	clustertest.Run(t, o, func(t *testing.T, c *clustertest.Cluster) { test(t, consoleCluster{c, t}) })
}

var htmlTags = regexp.MustCompile(`(?s)<svg.*?</svg>|<[^>]*>`)

// textOf is what a person reads.
func textOf(markup string) string {
	return strings.Join(strings.Fields(html.UnescapeString(htmlTags.ReplaceAllString(markup, " "))), " ")
}

func (c consoleCluster) open(path string) (status int, markup string) {
	c.t.Helper()
	return c.Node(1).Do(http.MethodGet, path, "")
}

// shows fails unless the text of a page has all parts now.
func (c consoleCluster) shows(path string, parts ...string) {
	c.t.Helper()
	_, markup := c.open(path)
	if err := clustertest.Contains(textOf(markup), parts...); err != nil {
		c.t.Errorf("%s: %v", path, err)
	}
}

// comesToShow waits until the text of a page has all parts.
func (c consoleCluster) comesToShow(path string, parts ...string) {
	c.t.Helper()
	c.Eventually(path, func() error {
		pass(2 * time.Second)
		_, markup := c.open(path)
		return clustertest.Contains(textOf(markup), parts...)
	})
}

// post sends a form, and returns the text of the page that follows.
func (c consoleCluster) post(path, form string) string {
	c.t.Helper()
	status, markup := c.Node(1).Do(http.MethodPost, path, form, "Content-Type", "application/x-www-form-urlencoded")
	if status >= http.StatusBadRequest {
		c.t.Fatalf("%s has the status %d: %s", path, status, textOf(markup))
	}
	return textOf(markup)
}

func (c consoleCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c consoleCluster) write(client *kgo.Client, topic string, partition int32, count int) {
	c.t.Helper()
	var records []*kgo.Record
	for range count {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: []byte("x")})
	}
	c.must(client.ProduceSync(c.t.Context(), records...).FirstErr())
}

func (c consoleCluster) member(group, topic string, opts ...kgo.Opt) *kgo.Client {
	return c.Client(append(opts, kgo.ClientID(group), kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())...)
}

func (c consoleCluster) consume(member *kgo.Client, records int) {
	c.t.Helper()
	for range records {
		c.must(member.CommitRecords(c.t.Context(), member.PollRecords(c.t.Context(), 1).Records()...))
	}
}
