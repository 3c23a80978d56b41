package main

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/careless"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/login"
)

// startSmall starts three nodes with a second listener, which has TLS. gregor gets the GOMEMLIMIT that it would derive from a container.
func (l *lab) startSmall(ctx context.Context, binary string, containerMiB int) (*cluster, error) {
	c, err := l.prepareDefault(binary, 0)
	if err != nil {
		return nil, err
	}
	for _, n := range c.Nodes {
		n.Env = []string{fmt.Sprintf("GOMEMLIMIT=%dMiB", containerMiB-max(containerMiB/10, 48))}
	}
	if err := c.addTLSListeners(); err != nil {
		return nil, err
	}
	if err := harness.StartAll(c.Nodes); err != nil {
		return nil, err
	}
	return c, c.AwaitBrokers(ctx)
}

func (c *cluster) addTLSListeners() error {
	keyStore := filepath.Join(c.dir, "outside.pem")
	certificate, err := writeRSAKeyStore(keyStore)
	if err != nil {
		return err
	}
	protocol := "PLAINTEXT"
	if login.Current() != nil {
		protocol = "SASL_SSL"
	}
	for _, n := range c.Nodes {
		port, err := harness.FreePort()
		if err != nil {
			return err
		}
		target := careless.Target{Node: int32(n.ID), Address: n.Addr, TLSAddress: fmt.Sprint("127.0.0.1:", port), Certificate: certificate, Topic: "careless"}
		c.targets = append(c.targets, target)
		const prefix = "listener.name.outside."
		listeners := "PLAINTEXT://" + n.Addr + ",OUTSIDE://" + target.TLSAddress
		if err := n.Configure(
			"listeners="+listeners+",CONTROLLER://"+n.Controller,
			"advertised.listeners="+listeners,
			"listener.security.protocol.map=OUTSIDE:SASL_SSL,PLAINTEXT:"+protocol+",CONTROLLER:"+protocol,
			prefix+"ssl.keystore.type=PEM",
			prefix+"ssl.keystore.location="+keyStore,
			prefix+"sasl.enabled.mechanisms=PLAIN",
			fmt.Sprintf(prefix+"plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required user_%s=%q;", careless.User, careless.Password),
		); err != nil {
			return err
		}
	}
	return nil
}

// writeRSAKeyStore returns the certificate in PEM. RSA is common, and costs a broker far more than the keys of harness.Authority.
func writeRSAKeyStore(path string) ([]byte, error) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "broker"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(24 * time.Hour),
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	public := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	return public, os.WriteFile(path, append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), public...), 0o600)
}

// createCarelessTopic comes before the clients start, so that their pauses are only the application's doing.
func createCarelessTopic(ctx context.Context, t *dayTrial) error {
	if t.targets == nil {
		return nil
	}
	replicas := append([]int32{t.victim}, t.ids(t.victim)...)
	return t.CreateTopic(ctx, harness.Topic{
		Name: t.targets[t.victim-1].Topic, Assignment: slices.Repeat([][]int32{replicas}, careless.Partitions), Configs: []string{"max.message.bytes=11000000"},
	})
}

// endure runs an application against the victim.
func endure(application careless.Application) step {
	return func(ctx context.Context, t *dayTrial) (err error) {
		target, began := t.targets[t.victim-1], time.Now()
		writing, stopWriting := context.WithCancel(ctx)
		longest := make(chan time.Duration)
		go func() { longest <- t.timeWrites(writing, target.Topic) }()
		tally, err := application.Run(ctx, target)
		stopWriting()
		t.pressure.Wait = <-longest
		if err != nil {
			return err
		}
		if tally.FirstError != "" {
			fmt.Println("the application's first error:", tally.FirstError)
		}
		t.pressure.Done, t.pressure.Failed, t.pressure.Took = tally.Done, tally.Failed, time.Since(began)
		t.pressure.LimitMiB = t.day.containerMiB
		t.pressure.PeakMiB, err = t.peakMiB()
		return err
	}
}

// timeWrites is a bystander with records of 20 KB, which need request memory, unlike the small records of the other clients.
// It returns the longest wait for a record until ctx ends.
func (t *dayTrial) timeWrites(ctx context.Context, topic string) (longest time.Duration) {
	w := t.newWriter(topic, careless.Partitions-1, t.ids())
	defer w.close()
	value := strings.Repeat("x", 20_000)
	for sleep(ctx, 100*time.Millisecond) == nil {
		began := time.Now()
		_ = poll(ctx, 100*time.Millisecond, "a write", func(ctx context.Context) error { return w.write(ctx, value) }) // a failure is a long wait
		longest = max(longest, time.Since(began))
	}
	return longest
}

// reload restarts the victim, and has it load its producers and groups again.
func reload(ctx context.Context, t *dayTrial) (err error) {
	if err := t.do(ctx, stop(victim), start(victim), awaitFullISRs, electPreferred, awaitGroupsLoaded); err != nil {
		return err
	}
	t.pressure.RestartMiB, err = t.peakMiB()
	return err
}

func awaitGroupsLoaded(ctx context.Context, t *dayTrial) error {
	return poll(ctx, time.Second, "the coordinator", func(ctx context.Context) error {
		resp, err := t.ask(ctx, t.victim, &kmsg.ListGroupsRequest{Version: 4, StatesFilter: []string{"Stable"}})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.(*kmsg.ListGroupsResponse).ErrorCode)
	})
}

// peakMiB is the victim's peak, or 0 on a system that does not report it.
func (t *dayTrial) peakMiB() (int, error) {
	bytes, err := t.node(t.victim).PeakMemory()
	if errors.Is(err, errors.ErrUnsupported) {
		fmt.Println("the memory is measured only on Linux")
		return 0, nil
	}
	return bytes >> 20, err
}
