package throughput

import (
	"crypto/x509/pkix"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// TLSFetch reads a log that is in the page cache over TLS, from brokers of its own. The floor
// is a pipe: what crypto/tls takes for the same bytes.
func TLSFetch(b *suite.Bench) error {
	b.Logf("scenario 5: the same over TLS")
	const topic = "encrypted"
	sh := clients.BulkShapes[1].Shape
	l, err := clients.NewLoad(topic, sh)
	if err != nil {
		return err
	}
	n := max(int(b.Size/l.PlainBytes), 8)
	end := int64(n * sh.Records)
	a, err := harness.NewAuthority(b.Dir)
	if err != nil {
		return err
	}
	pair, err := a.Issue(pkix.Name{CommonName: "node"})
	if err != nil {
		return err
	}
	var all []*brokers.Subject
	defer func() {
		for _, s := range all {
			s.Stop()
		}
	}()
	var files []string
	for _, plain := range b.Subjects() {
		s, through, err := b.Tools.Encrypted(plain.Name, b.Dir, a.CA, pair, "SSL")
		if err != nil {
			return err
		}
		all = append(all, s)
		if err := s.Start(); err != nil {
			return err
		}
		if s.Broker != nil {
			if err := clients.Fill(s, l, n); err != nil {
				return err
			}
			if s.Name == "gregor" {
				if files, err = s.LogFiles(topic, sh.Partitions); err != nil {
					return err
				}
			}
		}
		relay, err := clients.Decrypt(through)
		if err != nil {
			return err
		}
		defer relay.Close()
		s.Addr = relay.Addr().String()
	}
	fetch := func(s *brokers.Subject) error {
		if s.Broker == nil {
			return clients.SendfileAll(s, machine.Megabyte/l.BatchBytes*l.BatchBytes, files, 1)
		}
		_, err := clients.FetchAll(s, l, end, machine.Megabyte, 1)
		return err
	}
	var contenders []suite.Contender
	for _, s := range all {
		if err := b.WarmUp(s, b.Warmup*3/4, func() error { return fetch(s) }); err != nil {
			return err
		}
		contenders = append(contenders, suite.Contender{Line: s.Name, S: s, Run: func(timed func(int64, func() error) error) error {
			time.Sleep(b.Waits.Settle)
			return timed(int64(n)*l.WireBytes, func() error { return fetch(s) })
		}})
	}
	runs, err := b.Interleave(contenders, b.FewReps(), b.Calls)
	if err != nil {
		return err
	}
	b.Report.Table("5. Catch-up fetch over TLS 1.3 (AES-128-GCM), warm page cache: 1 MiB of each of 6 partitions, 1 consumer", "GB", runs)
	b.Report.RatioAim("fetch over TLS against a plain TLS pipe", runs, "gregor", "floor", (*stats.Series).CPUPerGB, 1.2)
	if b.Kafka != nil {
		b.Report.RatioAim("fetch over TLS against Kafka", runs, "gregor", "kafka", (*stats.Series).CPUPerGB, 0.5)
	}
	return nil
}
