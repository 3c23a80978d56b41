package node_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// startInBackground begins a node's start and does not wait for it. The node ends with the test.
func startInBackground(t *testing.T, lines ...string) {
	t.Helper()
	o, done := node.Options{Config: clustertest.Values(t, lines...)}, make(chan struct{})
	t.Cleanup(func() { <-done })
	go func() {
		defer close(done)
		if n, err := node.Start(t.Context(), o); err == nil {
			<-t.Context().Done()
			if err := n.Close(context.Background()); err != nil {
				t.Errorf("close: %v", err)
			}
		} else if t.Context().Err() == nil {
			t.Error(err)
		}
	}()
}

// probeUntil asks for a page until it has a status, as an orchestrator does, and returns its text.
func probeUntil(t *testing.T, c *clustertest.Cluster, url string, status int) string {
	t.Helper()
	client := &http.Client{Transport: c.HTTP().Transport, Timeout: time.Minute}
	var text []byte
	clustertest.Within(t, time.Minute, url, func() error {
		resp, err := client.Get("http://" + url)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if text, err = io.ReadAll(resp.Body); resp.StatusCode != status {
			return fmt.Errorf("got %s, want %d", resp.Status, status)
		}
		return err
	})
	return string(text)
}

// askWithAutoCreation asks for a topic as a producer does.
func askWithAutoCreation(t *testing.T, c *kgo.Client, topic string) kmsg.MetadataResponseTopic {
	t.Helper()
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req := &kmsg.MetadataRequest{AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		t.Fatal(err)
	}
	return resp.Topics[0]
}

func TestAliveWhileWaitingForAMajority(t *testing.T) {
	t.Parallel()
	health := testutil.ClosedPort(t)
	startInBackground(t, newEtcdCluster(t, 3, "http.address="+health).config(1, bothRoles)...)
	probeUntil(t, clustertest.OnThisMachine(t), health+"/livez", http.StatusOK)
	for _, path := range []string{"/readyz", "/metrics", "/ui/"} {
		if text := probeUntil(t, clustertest.OnThisMachine(t), health+path, http.StatusServiceUnavailable); !strings.Contains(text, "is starting") {
			t.Errorf("%s: %s", path, text)
		}
	}
}

func TestFirstTopicsComeBeforeTheFirstClient(t *testing.T) {
	t.Parallel()
	var topics []string
	for i := range 10 {
		topics = append(topics, fmt.Sprintf("t%d:3", i))
	}
	address, health := testutil.ClosedPort(t), testutil.ClosedPort(t)
	startInBackground(t, "listeners=PLAINTEXT://"+address, "http.address="+health, "schema.registry.address=",
		"log.dirs="+t.TempDir(), "create.topics="+strings.Join(topics, ","))
	probeUntil(t, clustertest.OnThisMachine(t), health+"/livez", http.StatusOK) // the ports are bound
	if got := askWithAutoCreation(t, clustertest.OnThisMachine(t).Client(kgo.SeedBrokers(address)), "t9"); got.ErrorCode != 0 || len(got.Partitions) != 3 {
		t.Errorf("error %d, %d partitions", got.ErrorCode, len(got.Partitions))
	}
}

func TestFirstTopicsWaitForMoreBrokers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		o := node.Options{Store: memstore.New(), Shared: true}
		first := c.StandaloneWith(o, "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0", "create.topics=wide:3:2")
		if got := askWithAutoCreation(t, first.Client(), "wide"); got.ErrorCode != kerr.UnknownTopicOrPartition.Code {
			t.Errorf("with one broker: error %d", got.ErrorCode)
		}
		if text := probeUntil(t, c, first.HTTPAddr()+"/readyz", http.StatusServiceUnavailable); !strings.Contains(text, "create.topics") || strings.Contains(text, "wide") {
			t.Errorf("/readyz must name the setting, but no topic: %s", text)
		}
		second := c.StandaloneWith(o, "log.dirs="+t.TempDir(), "node.id=2", "create.topics=other:3:2")
		if err := second.CheckFirstTopics(); err != nil {
			t.Errorf("the second broker found enough brokers, yet: %v", err)
		}
		probeUntil(t, c, first.HTTPAddr()+"/readyz", http.StatusOK)
		if got := askWithAutoCreation(t, first.Client(), "wide"); len(got.Partitions) != 3 || len(got.Partitions[0].Replicas) != 2 {
			t.Errorf("%+v", got)
		}
	})
}
