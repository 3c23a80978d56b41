package brokertest_test

import (
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
)

// TestOpen has a broker without a test, as TestMain needs one: it is used, made as new,
// restarted with its data and on its port, and leaves nothing.
func TestOpen(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("TMP", t.TempDir()) // for Windows
	b, err := brokertest.Open()
	if err != nil {
		t.Fatal(err)
	}
	ctx := soon(t)
	if err := roundTrip(ctx, b.Addr(), "orders", []byte("first")); err != nil {
		t.Error(err)
	}
	b.Reset()
	if err := roundTrip(ctx, b.Addr(), "orders", []byte("first again")); err != nil {
		t.Error(err)
	}
	addr := b.Addr()
	b.Restart()
	if b.Addr() != addr {
		t.Errorf("it was at %s and is at %s", addr, b.Addr())
	}
	c := client(t, b, kgo.ConsumeTopics("orders"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if records := c.PollFetches(ctx).Records(); len(records) != 1 || string(records[0].Value) != "first again" {
		t.Errorf("after the restart: %v", records)
	}
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(os.TempDir()); err != nil || len(left) > 0 {
		t.Errorf("%v stays, %v", left, err)
	}
}

func BenchmarkProduce(b *testing.B) {
	broker := brokertest.Start(b)
	broker.CreateTopic("orders", 1, "retention.ms=1000")
	c, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.ProducerLinger(0))
	if err != nil {
		b.Fatal(err)
	}
	defer c.Close()
	for b.Loop() {
		if err := c.ProduceSync(b.Context(), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
			b.Fatal(err)
		}
	}
}

func TestStoppedBrokerKeepsItsPorts(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.Stop()
	for _, address := range []string{b.Addr(), strings.TrimPrefix(b.SchemaRegistryURL(), "http://")} {
		const firstOfTheSystem = 32768
		if netip.MustParseAddrPort(address).Port() >= firstOfTheSystem {
			t.Errorf("any connection may get the port of %s", address)
		}
		if claim, err := net.ListenPacket("udp", address); err == nil {
			t.Errorf("another broker may choose %s (%v)", address, claim.Close())
		}
	}
}

func TestCloseAfterAFailedRestart(t *testing.T) {
	t.Parallel()
	b, err := brokertest.Open()
	if err != nil {
		t.Fatal(err)
	}
	b.Stop()
	taken, err := net.Listen("tcp", b.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	defer func() {
		if failure := recover(); failure == nil {
			t.Error("the broker has started on a port that is taken")
		}
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}()
	b.Restart()
}
