package node

import (
	"context"
	"crypto/tls"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// After a restore, only one controller has metadata. The others must not form an empty cluster if they start first.
func TestClusterWithABucketFormsWithAllVoters(t *testing.T) {
	t.Parallel()
	const bucket = "remote.storage.url=file:///mnt/backup"
	for lines, want := range map[string]bool{
		"": false, bucket: true, "metadata.etcd.form.with.all.voters=true": true, bucket + " metadata.etcd.form.with.all.voters=false": false,
	} {
		if got := formsWithAllVoters(values(t, strings.Fields(lines)...)); got != want {
			t.Errorf("%q: %t", lines, got)
		}
	}
}

func TestEachRaftTimeKeepsItsOwnDefault(t *testing.T) {
	t.Parallel()
	const heartbeat, election = "metadata.etcd.heartbeat.interval.ms=", "metadata.etcd.election.timeout.ms="
	for lines, want := range map[string]string{
		"": "50ms 300ms", heartbeat + "20": "20ms 300ms", election + "2000": "50ms 2s", election + "100": "20ms 100ms",
		heartbeat + "200 " + election + "1200": "200ms 1.2s",
	} {
		if got := fmt.Sprint(raftTimes(values(t, strings.Fields(lines)...))); got != want {
			t.Errorf("%q: %s, want %s", lines, got, want)
		}
	}
}

func TestCertificateForExternalEtcdIsRenewed(t *testing.T) {
	t.Parallel()
	old, next, dir := testutil.NewAuthority(t), testutil.NewAuthority(t), t.TempDir()
	key, cert := next.Issue(pkix.Name{CommonName: "etcd"}, "127.0.0.1")
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	port, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: next.Client("").RootCAs})
	if err != nil {
		t.Fatal(err)
	}
	own := old.Store(dir, "own.pem", pkix.Name{CommonName: "broker"})
	v := values(t, "metadata.etcd.endpoints=https://"+port.Addr().String(), "metadata.etcd.dial.timeout.ms=60000",
		"metadata.etcd.tls.ca.file="+old.File(dir, "ca.pem", old.PEM), "metadata.etcd.tls.cert.file="+own, "metadata.etcd.tls.key.file="+own)
	ended := make(chan struct{})
	t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		defer port.Close()
		dialEtcd(t.Context(), v, zerolog.Nop()) // it tries until the test ends
	}()
	handshake := func() error {
		conn, err := port.Accept()
		if err != nil {
			t.Fatalf("no connection came with the new files: %v", err)
		}
		defer conn.Close()
		return conn.(*tls.Conn).Handshake()
	}
	if handshake() == nil {
		t.Fatal("the old files work")
	}
	next.File(dir, "ca.pem", next.PEM)
	next.Store(dir, "own.pem", pkix.Name{CommonName: "broker"})
	for err := handshake(); err != nil; err = handshake() {
		t.Log(err)
	}
}

// A controller closes the connection of a node that it refuses, so only its own log has the reason.
func TestWaitingBrokerTellsARefusalFromAnAbsentController(t *testing.T) {
	t.Parallel()
	for hint, connect := range map[bool]dial{
		false: func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed },
		true: func(context.Context, string, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			return ours, theirs.Close()
		},
	} {
		ctx, cancel := context.WithCancel(t.Context())
		log := &safeBuffer{}
		untilWarning := zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
			if strings.HasPrefix(message, "no controller responds yet") {
				cancel()
			}
		})
		_, err := dialControllers(ctx, values(t, "metadata.etcd.dial.timeout.ms=1000"), []string{"127.0.0.1:1"}, connect, zerolog.New(log).Hook(untilWarning))
		cancel()
		if err == nil || strings.Contains(log.text(), "failed authentication") != hint {
			t.Errorf("connected: %v: %v, %s", hint, err, log.text())
		}
	}
}
