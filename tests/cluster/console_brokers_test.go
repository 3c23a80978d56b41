package cluster

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/failures"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestConsoleChangesBrokers(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		page := fmt.Sprintf("/ui/brokers/%d/", u.node.ID())
		u.needs(clusterRight(metadata.ACLAlterConfigs), page+"maintain", "", "End the maintenance")
		u.sends(page+"resume", "", "Start maintenance")
		u.sees(page+"drain", "Not allowed")
		u.grant(clusterRight(metadata.ACLDescribe))
		if shown := u.sends(page+"drain", "", "Nothing was changed", "cannot be drained"); strings.Contains(shown, "hidden-0") {
			t.Error("the page names a topic that the user may not describe")
		}
		if mode := u.node.Image().Broker(u.node.ID()).Mode; mode != metadata.ModeNormal {
			t.Errorf("the mode is %s", mode)
		}
		u.needs(clusterRight(metadata.ACLAlter), "/ui/balancer/pause", "", ">Resume<")
		u.sends("/ui/balancer/resume", "", ">Pause<")
	})
}

func TestConsolePauseNeedsTheLoginOfTheCommand(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := clustertest.StartWithLogin(t, c, "listeners=CLIENTS://127.0.0.1:0,MORE://127.0.0.1:0,LOCAL://127.0.0.1:0")
		for user, want := range map[string]int{"": http.StatusUnauthorized, "alice": http.StatusSeeOther} {
			if status := sendAs(t, c, user, http.MethodPost, n.ConsoleURL()+"balancer/pause", ""); status != want {
				t.Errorf("user %q: %d", user, status)
			}
		}
	})
}

func TestLiveNamesOnlyWhatTheViewerMayDescribe(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		u := startConsoleUser(t, c)
		u.grant(clusterRight(metadata.ACLDescribe), right{metadata.ACLDescribe, metadata.ACLTopic, "shop"}, right{metadata.ACLDescribe, metadata.ACLGroup, "layoffs"})
		u.sees("/ui/live")
		var find failures.Finder
		find.In(&kmsg.ProduceResponse{Topics: []kmsg.ProduceResponseTopic{
			{Topic: "layoffs", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.MessageTooLarge.Code, ErrorMessage: new("too large for layoffs")}}},
			{Topic: "shop", Partitions: []kmsg.ProduceResponseTopicPartition{{ErrorCode: kerr.InvalidRecord.Code, ErrorMessage: new("no key")}}},
		}})
		withoutResources := failures.Failure{About: []string{"layoffs"}}
		u.node.Failures.Add(time.Now(), append(find.Found, withoutResources))
		if page := u.sees("/ui/live", "MESSAGE_TOO_LARGE", "shop-0", "no key"); strings.Contains(page, "layoffs") {
			t.Error("the page names a topic that the user may not describe")
		}
	})
}

func TestOverviewTellsOfAMissingBucket(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		dir := filepath.Join(t.TempDir(), "bucket")
		u := startConsoleUser(t, c, "remote.storage.url=file://"+dir)
		if strings.Contains(u.sees("/ui/"), dir) {
			t.Error("the bucket is named without DESCRIBE on the cluster")
		}
		u.grant(clusterRight(metadata.ACLDescribe))
		u.grant(right{metadata.ACLDescribe, metadata.ACLTopic, "*"})
		if strings.Contains(u.sees("/ui/", "cannot read the bucket"), "All is well") {
			t.Error("all is well without a bucket")
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		u.sees("/ui/", "All is well", "file://"+dir)
	})
}
