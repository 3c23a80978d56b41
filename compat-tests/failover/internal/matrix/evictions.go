package matrix

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/matrix/judge"
	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

// replacedMessage is what gregor logs when it evicts a member early.
const replacedMessage = "a member was replaced after a crash"

// countEvictions notes in each cell how many live members the brokers have evicted early.
func (t *trial) countEvictions() error {
	byGroup, err := earlyEvictions(t.cluster.GregorLogs)
	if err != nil {
		return err
	}
	for _, r := range t.rows {
		if !r.inGroup() {
			continue
		}
		evictions := judge.Evictions{Times: byGroup[r.argument], AbandonsIDs: r.abandonsIDs()}
		var events []score.Event
		for _, each := range r.instances {
			events = append(events, each.events...)
			if !each.Killed.IsZero() {
				evictions.Kills++
			}
		}
		r.cell.Replaced, r.cell.Evicted = len(evictions.Times), evictions.OfLiveMembers(events)
	}
	return nil
}

// earlyEvictions returns the times of each group's early evictions.
func earlyEvictions(logs []string) (map[string][]time.Time, error) {
	byGroup := map[string][]time.Time{}
	for _, file := range logs {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		for line := range bytes.Lines(text) {
			if !bytes.Contains(line, []byte(`"message":"`+replacedMessage+`"}`)) {
				continue
			}
			var eviction struct {
				Group string
				Time  time.Time
			}
			if err := json.Unmarshal(line, &eviction); err != nil {
				return nil, fmt.Errorf("%s: %w", file, err)
			}
			byGroup[eviction.Group] = append(byGroup[eviction.Group], eviction.Time)
		}
	}
	return byGroup, nil
}
