package suite

import (
	"crypto/x509/pkix"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// Start starts the single brokers and the floor.
func (b *Bench) Start() (err error) {
	for _, s := range []struct {
		name string
		at   **brokers.Subject
	}{{"gregor", &b.Gregor}, {"baseline", &b.baseline}, {"kafka", &b.Kafka}, {"floor", &b.Floor}} {
		if s.name == "kafka" && b.NoKafka || s.name == "baseline" && b.Tools.Baseline == "" {
			continue
		}
		if *s.at, err = b.Tools.Prepare(s.name, b.Dir); err != nil {
			return err
		}
		if err := (*s.at).Start(); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bench) Stop() {
	b.StopClusters()
	b.stopUnpinned()
	b.stopDiskBrokers()
	for _, s := range b.Subjects() {
		s.Stop()
	}
}

// Subjects are in the order in which they take turns.
func (b *Bench) Subjects() []*brokers.Subject {
	return slices.DeleteFunc([]*brokers.Subject{b.Gregor, b.baseline, b.Kafka, b.Floor}, func(s *brokers.Subject) bool { return s == nil })
}

// Brokers are the subjects without the floor.
func (b *Bench) Brokers() []*brokers.Subject {
	return slices.DeleteFunc(b.Subjects(), func(s *brokers.Subject) bool { return s.Broker == nil })
}

func Names(ss []*brokers.Subject) []string {
	var out []string
	for _, s := range ss {
		out = append(out, s.Name)
	}
	return out
}

// UnpinnedBroker is a single broker on both CPUs, with the topic "steady" and a second listener for TLS.
type UnpinnedBroker struct {
	*brokers.Subject
	TLSAddr string
}

// startUnpinned starts one of each broker, unless they run already.
func (b *Bench) startUnpinned() error {
	if b.Unpinned != nil {
		return nil
	}
	a, err := harness.NewAuthority(b.Dir)
	if err != nil {
		return err
	}
	pair, err := a.Issue(pkix.Name{CommonName: "node"})
	if err != nil {
		return err
	}
	for _, name := range Names(b.Brokers()) {
		s, tlsAddr, err := b.Tools.OnBothCPUs().Encrypted(name, b.Dir, a.CA, pair, "SSL", "log.cleaner.backoff.ms=100")
		if err != nil {
			return err
		}
		b.Unpinned = append(b.Unpinned, UnpinnedBroker{s, tlsAddr})
		if err := s.Start(); err != nil {
			return err
		}
		if err := s.CreateTopic("steady", 1); err != nil {
			return err
		}
	}
	return nil
}

func (b *Bench) stopUnpinned() {
	for _, s := range b.Unpinned {
		s.Stop()
	}
	b.Unpinned = nil
}

// StartClusters starts a cluster of each broker, unless they run already.
func (b *Bench) StartClusters(setups ...func(*brokers.Cluster) error) error {
	for _, name := range Names(b.Brokers())[len(b.Clusters):] {
		c, err := b.Tools.NewCluster(name, b.Dir, setups...)
		if err != nil {
			return fmt.Errorf("cluster of %s: %w", name, err)
		}
		b.Clusters = append(b.Clusters, c)
	}
	return nil
}

func (b *Bench) StopClusters() {
	for _, c := range b.Clusters {
		c.Stop()
	}
	b.Clusters = nil
}

// StartWithRegistry starts a gregor, and returns the address of its schema registry.
func (b *Bench) StartWithRegistry() (_ *brokers.Subject, registry string, _ error) {
	port, err := harness.FreePort()
	if err != nil {
		return nil, "", err
	}
	registry = fmt.Sprint("127.0.0.1:", port)
	s, err := b.Tools.With("schema.registry.address=" + registry).StartGregor(b.Dir)
	return s, registry, err
}
