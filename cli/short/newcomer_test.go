package short_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/broker/faults"
	"github.com/gregor-broker/gregor/brokertest"
)

// The fault ends after more retries than fit into the timeout. A producer that ignores the
// timeout would get its record written.
func TestProduceKeepsToTheTimeout(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b := startBroker(t)
		b.Inject(faults.Rule{API: "Produce", Error: "KAFKA_STORAGE_ERROR", Times: 12})
		if _, errOut, err := run(t, b.Addr(), "", "produce orders x --timeout 3s"); err == nil {
			t.Errorf("no error, and %q", errOut)
		}
	})
}

func TestForgottenSecuritySettingsAreNamed(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithTLS())
	if _, _, err := run(t, b.Addr(), "", "topic list --timeout 300ms"); err == nil || !strings.Contains(err.Error(), "TLS") {
		t.Errorf("a client without TLS is told: %v", err)
	}
}

// A request for the settings would be a denial in the audit log.
func TestProducerOfANewTopicAsksOnlyWhatItMay(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.WithACLs(), brokertest.With("allow.everyone.if.no.acl.found", "true"))
	client, err := newClient(t, kgo.SeedBrokers(b.Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	acl := kadm.NewACLs().Allow("User:ANONYMOUS").Topics("orders").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpWrite, kadm.OpCreate)
	if _, err := kadm.NewClient(client).CreateACLs(t.Context(), acl); err != nil {
		t.Fatal(err)
	}
	asked := b.Inject(brokertest.Fault{API: "DescribeConfigs", Delay: time.Millisecond})
	must(t, b.Addr(), "", "produce orders x")
	if asked.Hits() != 0 {
		t.Error("it asked for the topic's settings")
	}
}
