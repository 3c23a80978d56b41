package kafka_test

import (
	"bytes"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/cli/kafka"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// announcer closes a channel once a text was written.
type announcer struct {
	text string
	said chan struct{}
	once sync.Once
}

func (a *announcer) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte(a.text)) {
		a.once.Do(func() { close(a.said) })
	}
	return len(p), nil
}

// TestToolsWaitForTheBroker: what prepares topics is started beside the broker, and is
// there first.
func TestToolsWaitForTheBroker(t *testing.T) {
	addr := testutil.ClosedPort(t)
	warned := &announcer{text: "could not be established", said: make(chan struct{})}
	var out bytes.Buffer
	code := make(chan int)
	go func() {
		s := &cli.Session{Out: &out, Err: warned, Properties: properties}
		code <- kafka.Run(t.Context(), s, "kafka-topics", []string{"--bootstrap-server", addr, "--create", "--topic", "orders"})
	}()
	<-warned.said
	brokertest.Start(t, brokertest.With("listeners", "PLAINTEXT://"+addr))
	if got := <-code; got != 0 || out.String() != "Created topic orders.\n" {
		t.Errorf("exit code %d, printed %q", got, out.String())
	}
}

func TestToolsGiveUp(t *testing.T) {
	var out bytes.Buffer
	s := &cli.Session{Out: &out, Err: io.Discard, Properties: func(string) (map[string]string, error) {
		return map[string]string{"default.api.timeout.ms": "300"}, nil
	}}
	code := kafka.Run(t.Context(), s, "kafka-topics", []string{"--bootstrap-server", testutil.ClosedPort(t), "--command-config", "quick", "--list"})
	if want := "Error while executing topic command : Timed out waiting for a node assignment"; code != 1 || !strings.HasPrefix(out.String(), want) {
		t.Errorf("exit code %d, printed %q, want %q", code, out.String(), want)
	}
}
