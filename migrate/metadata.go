package migrate

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/kraft"
)

// readMetadata reads the newest snapshot, and the log behind it. A broker has the metadata too, as an observer of the controllers.
func (p *Plan) readMetadata(dir string) error {
	dir = filepath.Join(dir, metadata.ClusterMetadataTopic+"-0")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("the metadata of the cluster is not there: %w", err)
	}
	state := kraft.NewState()
	var newest string
	var at kraft.Position
	var segments []string
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".checkpoint"); ok {
			var pos kraft.Position
			if n, _ := fmt.Sscanf(name, "%d-%d", &pos.End, &pos.Epoch); n == 2 && (newest == "" || at.Before(pos)) {
				newest, at = e.Name(), pos
			}
		}
		if strings.HasSuffix(e.Name(), ".log") {
			segments = append(segments, e.Name())
		}
	}
	if newest != "" {
		if err := readFile(filepath.Join(dir, newest), func(f io.Reader) error { return state.ReadSnapshot(f, at) }); err != nil {
			return err
		}
	}
	slices.Sort(segments)
	for i, name := range segments {
		err := readFile(filepath.Join(dir, name), state.ReadLog)
		var torn *kraft.TornError
		if errors.As(err, &torn) && i == len(segments)-1 {
			break // what was being written when the process ended was never acknowledged
		}
		if err != nil {
			return err
		}
	}
	p.State = state
	p.dropUnknown()
	p.dropIdle()
	p.epoch = p.brokerEpoch()
	return nil
}

func readFile(name string, read func(io.Reader) error) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := read(f); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

// dropUnknown forgets configurations of topics that have no meaning any more.
func (p *Plan) dropUnknown() {
	for r, configs := range p.State.Configs {
		if r.Type != metadata.ConfigTopic {
			continue
		}
		for key := range configs {
			if config.TopicKey(key) == nil {
				delete(configs, key)
				dropped := r.Name + ": " + key
				if ours := config.ValidationKeyFor(key); ours != "" {
					dropped += " (gregor's setting is " + ours + ")"
				}
				p.Dropped = append(p.Dropped, dropped)
			}
		}
	}
	slices.Sort(p.Dropped)
}

// brokerEpoch is the epoch with which the broker ended: all markers of its clean shutdown say the same, or, before Kafka 3.7, none
// says anything.
func (p *Plan) brokerEpoch() int64 {
	epoch := p.State.Brokers[p.NodeID].Epoch
	for _, m := range p.Moves {
		if m.Logs != nil && m.Logs.Clean && m.Logs.BrokerEpoch >= 0 && m.Logs.BrokerEpoch != epoch {
			return -1
		}
	}
	return epoch
}

// tiered names the topics that have records elsewhere.
func (p *Plan) tiered() (topics []string) {
	for r, configs := range p.State.Configs {
		if r.Type == metadata.ConfigTopic && text.IsTrue(configs["remote.storage.enable"]) {
			topics = append(topics, r.Name)
		}
	}
	slices.Sort(topics)
	return topics
}
