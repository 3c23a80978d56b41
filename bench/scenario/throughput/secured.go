package throughput

import (
	"cmp"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	securedRate  = 2000 // requests per second
	securedTopic = "secured"
	// The broker has an ACL for each pair of otherUsers and otherTopics, as a literal and as a prefix.
	otherUsers, otherTopics = 10, 50
)

var securedUser = scram.Auth{User: "app", Pass: "app-secret"}

// securedSettings make the benchmark a super user on the listener without TLS, where it sets the broker up.
var securedSettings = []string{
	"sasl.enabled.mechanisms=SCRAM-SHA-512",
	"listener.name.tls.scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;",
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
}

// SecuredSmallBatches measures small batches on one broker with TLS, SCRAM and ACLs.
func SecuredSmallBatches(b *suite.Bench) error {
	b.Logf("scenario 21: small batches with TLS, SCRAM and ACLs, %d requests/s", securedRate)
	authority, err := harness.NewAuthority(b.Dir)
	if err != nil {
		return err
	}
	pair, err := authority.Issue(pkix.Name{CommonName: "node"})
	if err != nil {
		return err
	}
	trust, err := authority.Client("")
	if err != nil {
		return err
	}
	var all []*clients.Traffic
	for _, name := range suite.Names(b.Brokers()) {
		s, addr, err := b.Tools.Encrypted(name, b.Dir, authority.CA, pair, "SASL_SSL", securedSettings...)
		if err != nil {
			return err
		}
		defer s.Stop()
		s.AnyCPU = true // Kafka needs more than one CPU for this rate
		t := &clients.Traffic{S: s, Window: clients.InFlight}
		defer t.Close()
		if err := startSecured(t, addr, trust); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		all = append(all, t)
	}
	rows, err := b.MeasureTraffic(all, securedRate, 3*b.Warmup) // the JVM is new
	if err != nil {
		return err
	}
	b.Report.Costs(fmt.Sprintf("21. Small batches with TLS, SCRAM and ACLs, one broker, %d requests/s", securedRate), "batch", rows, report.LatencyColumns...)
	b.Report.Note("%s The offered load is %d batches per second. All clients use TLS 1.3 and SCRAM-SHA-512, and the broker has %d ACLs "+
		"for other users. The broker shares both CPUs with the clients.", clients.SmallLoadText, securedRate*clients.SmallShape.Batches, 2*otherUsers*otherTopics)
	b.Report.RatioAim("small batches with TLS, SCRAM and ACLs against Kafka", rows, "gregor", "kafka", (*stats.Series).CPUEach, 0.4)
	return nil
}

// startSecured starts the broker and connects the clients to its secured listener at addr.
func startSecured(t *clients.Traffic, addr string, trust *tls.Config) error {
	if err := t.S.Start(); err != nil {
		return err
	}
	if err := admitUser(t.S); err != nil {
		return err
	}
	// A broker applies metadata in order, so it knows the user and the ACLs once it leads the topic.
	if err := t.S.CreateTopic(securedTopic, clients.SmallPartitions); err != nil {
		return err
	}
	l, err := clients.SmallLoad(securedTopic, 0, clients.SmallPartitions)
	if err != nil {
		return err
	}
	if err := t.Connect(clients.SmallProducers, clients.Route{Load: l, Dial: func() (net.Conn, error) { return dialSecured(addr, trust) }}); err != nil {
		return err
	}
	t.Tail, err = clients.NewTailGroup(securedTopic, kgo.SeedBrokers(addr), kgo.DialTLSConfig(trust), kgo.SASL(securedUser.AsSha512Mechanism()))
	return err
}

// admitUser creates securedUser with its ACLs, among many ACLs for other users.
func admitUser(s *brokers.Subject) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr))
	if err != nil {
		return err
	}
	defer cl.Close()
	admin := kadm.NewClient(cl)
	ctx, cancel := brokers.WithTimeout()
	defer cancel()
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Allow("User:" + securedUser.User).Topics(securedTopic).Groups(securedTopic).
			ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpAll),
		otherACLs(kadm.ACLPatternLiteral), otherACLs(kadm.ACLPatternPrefixed),
	} {
		results, err := admin.CreateACLs(ctx, acls)
		for _, r := range results {
			err = cmp.Or(err, r.Err)
		}
		if err != nil {
			return fmt.Errorf("CreateAcls: %w", err)
		}
	}
	altered, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
		{User: securedUser.User, Password: securedUser.Pass, Mechanism: kadm.ScramSha512, Iterations: 4096},
	})
	return cmp.Or(err, altered.Error())
}

func otherACLs(pattern kadm.ACLPattern) *kadm.ACLBuilder {
	return kadm.NewACLs().Allow(brokers.Numbered("User:team-", otherUsers)...).Topics(brokers.Numbered("other-", otherTopics)...).
		ResourcePatternType(pattern).Operations(kadm.OpWrite)
}

// dialSecured connects with TLS and authenticates as securedUser.
func dialSecured(addr string, trust *tls.Config) (net.Conn, error) {
	conn, err := tls.Dial("tcp", addr, trust)
	if err != nil {
		return nil, err
	}
	if err := authenticate(conn, addr); err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("SCRAM: %w", err)
	}
	return conn, nil
}

func authenticate(conn net.Conn, addr string) error {
	mechanism := securedUser.AsSha512Mechanism()
	handshake := kmsg.SASLHandshakeResponse{Version: 1}
	if err := clients.Exchange(conn, clients.Encode(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism.Name()}, 1), &handshake); err != nil {
		return err
	}
	ctx, cancel := brokers.WithTimeout()
	defer cancel()
	session, message, err := mechanism.Authenticate(ctx, addr)
	err = cmp.Or(kerr.ErrorForCode(handshake.ErrorCode), err)
	for done := false; !done && err == nil; {
		resp := kmsg.SASLAuthenticateResponse{Version: 1}
		err = clients.Exchange(conn, clients.Encode(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message}, 1), &resp)
		if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil {
			done, message, err = session.Challenge(resp.SASLAuthBytes)
		}
	}
	return err
}
