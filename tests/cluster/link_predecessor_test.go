package cluster

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// An undeleted topic has a high log end and a high leader epoch, whatever topic it comes from. So has a busy topic.
func TestMovedGroupKeepsItsOffsetOnlyInASuccessorOfItsTopic(t *testing.T) {
	const orders, refunds = `{"topic":"orders"}`, `{"topic":"refunds","as":"orders"}`
	for name, test := range quickCases(map[string]struct {
		// Each of undeletes replaces the topic orders. The link sees the last, and without paused also the others.
		undeletes []string
		paused    bool
		want      int64
	}{
		"another topic takes the name": {[]string{refunds}, false, -1},
		"the undelete is repeated":     {[]string{orders, orders}, false, 1},
		"the link misses an undelete":  {[]string{orders, orders}, true, 1},
	}, "another topic takes the name") {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			f.source = withOwnBucket(t, c, "source", remote.NewMemory(), "remote.backup.enable=true", "http.address=127.0.0.1:9644")
			for _, topic := range []string{"orders", "refunds", "other"} {
				f.source.CreateTopic(topic, 1, 1)
				f.source.Produce(topic, "a", "b")
			}
			f.add(follow.AddRequest{Forward: true, AcceptedRisks: openRisks})
			f.reaches("orders", 2)
			f.commit(f.source, "billing", "orders", 0)
			f.mustMove("billing", toGregor)
			f.billingReads(f.here, "a").Close()
			f.postToSource("/tier/backup", "{}")
			_, err := f.admin(f.source).DeleteTopic(f.ctx, "refunds")
			if f.must(err); test.paused {
				f.setPaused(true)
			}
			for i, undelete := range test.undeletes {
				_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
				f.must(err)
				f.postToSource("/tier/undelete", undelete)
				if test.paused && i < len(test.undeletes)-1 {
					continue
				}
				if test.paused {
					f.resume()
				}
				id := f.source.Image().Topic("orders").ID
				f.here.Await("the new mirror topic", func(img *metadata.Image) bool { return img.TopicByID(id) != nil })
			}
			f.wantFirstOffset("orders", test.want)
			if lines := c.Logged("loses its offsets"); strings.Contains(strings.Join(lines, ""), "billing") != (test.want < 0) {
				t.Errorf("the log has %q", lines)
			}
			all, err := kmsg.NewPtrMetadataRequest().RequestWith(f.ctx, f.client(f.source))
			f.must(err)
			for _, topic := range all.Topics {
				if topic.UnknownTags.Len() > 0 {
					t.Errorf("a client that is no link gets a tagged field for %s", *topic.Topic)
				}
			}
		})
	}
}

func (f *following) postToSource(path, body string) {
	f.t.Helper()
	f.source.Eventually(path, func() error {
		if status, text := f.source.Do(http.MethodPost, path, body, "Content-Type", "application/json"); status != http.StatusOK {
			return errors.New(text)
		}
		return nil
	})
}
