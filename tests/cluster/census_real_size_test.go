package cluster

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

var overload = flag.Float64("overload", 0, "run TestRealSize with this many times the producers and groups that fit")

// TestRealSize measures three processes with a hard limit of 256 MiB each:
//
//	go test ./tests/cluster -v -timeout 1h -run TestRealSize -overload 10
func TestRealSize(t *testing.T) {
	if *overload == 0 {
		t.Skip("takes minutes, and needs Linux; run it with -overload 10")
	}
	c := startProcesses(t)
	for topic, partitions := range map[string]int32{"clicks": 60, "orders": 3} {
		if _, err := kadm.NewClient(c.client()).CreateTopic(t.Context(), partitions, 3, nil, topic); err != nil {
			t.Fatal(err)
		}
	}
	workAsApplication(t, c.client(), "billing")
	const producersFit, groupsFit = processLimit / producerWeight, 3 * processLimit / groupWeight

	c.flood("producers", (*careless).produce, *overload*producersFit)
	// The brokers are full, so the groups get a tenth of the limit.
	c.flood("groups beside the producers", (*careless).commitInNewGroup, *overload*groupsFit/10)
	c.playFailures()
	c.wantGate("closed", (*careless).produce)
	time.Sleep(censusTick)
	setExpiration(t, c.client(), censusTick)
	time.Sleep(2 * censusTick)
	c.wantGate("open", (*careless).produce)
	c.wantWithinLimit("the producers have expired")

	c.electPreferredLeaders()
	c.flood("groups alone", (*careless).commitInNewGroup, 1.2*groupsFit)
	c.scrape()
	c.playFailures()
	c.electPreferredLeaders()
	c.flood("more groups", (*careless).commitInNewGroup, (*overload-1.2)*groupsFit)
	c.wantGate("closed", (*careless).commitInNewGroup)
	deleted := deleteReports(t, c.client())
	time.Sleep(censusTick)
	c.wantGate("open", (*careless).commitInNewGroup)
	c.wantWithinLimit(fmt.Sprint(deleted, " groups are deleted"))
}

// flood runs careless applications. Meanwhile, another application starts a new producer and a new group each second.
func (c *processes) flood(what string, step func(*careless) outcomes, count float64) {
	const workers = 8
	results := make(chan outcomes, workers)
	for range workers {
		a := newCareless(c.t, c.client())
		a.batches = 10
		go func() { results <- a.repeat(step, int(count)/workers, 0) }()
	}
	for i := 0; len(results) < workers; i++ {
		client := c.client()
		workAsApplication(c.t, client, fmt.Sprint("billing-", i))
		client.Close()
		time.Sleep(time.Second)
	}
	var all outcomes
	for range workers {
		all.add(<-results)
	}
	c.wantWithinLimit(fmt.Sprintf("%s %+v", what, all))
}

func (c *processes) wantGate(want string, step func(*careless) outcomes) {
	got := newCareless(c.t, c.client()).repeat(step, 120, 0)
	if want == "open" && got.rejected > 0 || want == "closed" && got.rejected == 0 {
		c.t.Errorf("the gate should be %s: %+v", want, got)
	}
}

func (c *processes) playFailures() {
	c.kill(1, 2, 3)
	c.start(1, 2, 3)
	c.settle("all were killed, and started together")
	c.electPreferredLeaders()
	c.kill(3)
	c.settle("node 3 is lost")
	c.kill(1, 2)
	c.start(1)
	time.Sleep(censusTick)
	c.start(2)
	time.Sleep(censusTick)
	c.start(3)
	c.settle("all were killed, and started one after the other")
}

// settle leaves time for elections, for loading, and for a sample of the lag.
func (c *processes) settle(what string) {
	time.Sleep(2 * censusTick)
	workAsApplication(c.t, c.client(), "billing")
	c.wantWithinLimit(what)
}

func (c *processes) electPreferredLeaders() {
	if _, err := kadm.NewClient(c.client()).ElectLeaders(c.t.Context(), kadm.ElectPreferredReplica, nil); err != nil {
		c.t.Fatal(err)
	}
	time.Sleep(censusTick)
}

func (c *processes) scrape() {
	var scrapes sync.WaitGroup
	for _, path := range []string{"/metrics/kafka", "/doctor"} {
		scrapes.Go(func() {
			resp, err := http.Get("http://" + c.nodes[1].http + path)
			if err != nil {
				c.t.Error(err)
				return
			}
			defer resp.Body.Close()
			series, err := countGroupSeries(resp.Body)
			if err != nil || resp.StatusCode != http.StatusOK {
				c.t.Error(path, resp.Status, err)
			}
			if len(series) > 0 {
				c.t.Logf("%s has the series %v", path, series)
			}
		})
	}
	scrapes.Wait()
	c.wantWithinLimit("node 1 was scraped and examined")
}

// countGroupSeries counts by name. The page has hundreds of megabytes, so it is not held in memory.
func countGroupSeries(page io.Reader) (map[string]int, error) {
	counts := map[string]int{}
	lines := bufio.NewScanner(page)
	for lines.Scan() {
		if name, _, found := strings.Cut(lines.Text(), "{consumergroup="); found {
			counts[name]++
		}
	}
	return counts, lines.Err()
}
