package node

import (
	"maps"
	"net/netip"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

func TestConnectionOverrides(t *testing.T) {
	t.Parallel()
	// The resolver rejects the last name without asking a server.
	got, unknown, err := connectionOverrides(t.Context(), values(t, "max.connections.per.ip.overrides=127.0.0.1:200, [::1]:3, nobody..invalid:5"), zerolog.Nop())
	if !unknown {
		t.Error("the unknown host will not be looked up again")
	}
	if err != nil {
		t.Fatal(err)
	}
	want := map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 200, netip.MustParseAddr("::1"): 3}
	if !maps.Equal(got, want) {
		t.Fatalf("got %v, want %v", got, want)
	}
}

// TestStartBesideBadDynamicSettings starts with settings in the metadata that today's
// rules refuse and that yesterday's took: they cost a warning, not the broker.
func TestStartBesideBadDynamicSettings(t *testing.T) { simulated(t, testStartBesideBadDynamicSettings) }

func testStartBesideBadDynamicSettings(t *testing.T) {
	store := memstore.New()
	defer store.Close()
	v := values(t, "listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "log.dirs="+t.TempDir(), "max.connections=40")
	start := func() *Node {
		n, err := tryStartNode(t, Options{Config: v, Store: store, Log: zerolog.New(zerolog.ConsoleWriter{Out: t.Output(), NoColor: true})})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	stopNode(t, start())

	kvs, revision, err := store.Get(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	image, err := metadata.FromKVs(kvs, revision)
	if err != nil {
		t.Fatal(err)
	}
	var ops []metadata.ConfigOp
	for key, value := range map[string]string{
		"max.connections.per.ip.overrides": "myhost", "max.connections": "0", "log.cleaner.threads": "20000", "log.roll.ms": "0",
	} {
		ops = append(ops, metadata.ConfigOp{Key: key, Value: &value})
	}
	all := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}, Ops: ops}
	for _, d := range metadata.AlterConfigs(image, &metadata.Env{}, []metadata.ConfigAlteration{all}) {
		if d.Result.Err != nil {
			t.Fatal(d.Result)
		}
		if _, err := store.Txn(t.Context(), metadata.TxnOf(nil, d.Plan.Commit)); err != nil {
			t.Fatal(err)
		}
	}

	n := start()
	defer stopNode(t, n)
	if err := produce(t, n.Addr(""), "t", "v"); err != nil {
		t.Fatal(err)
	}
	if got := v.Int("max.connections"); got != 40 {
		t.Errorf("max.connections is %d, want what the file says", got)
	}
}

func TestInitialTaskDelay(t *testing.T) {
	for want, lines := range map[time.Duration][]string{
		30 * time.Second: nil,
		time.Second:      {"log.retention.check.interval.ms=1000"},
		time.Hour:        {"log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=3600000"},
		time.Millisecond: {"log.initial.task.delay.ms=0"},
	} {
		if got := initialTaskDelay(values(t, lines...)); got != want {
			t.Errorf("%q: %v, want %v", lines, got, want)
		}
	}
}
