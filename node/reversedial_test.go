package node_test

import (
	"crypto/x509/pkix"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/node/internal/controllerport"
	"github.com/gregor-broker/gregor/node/internal/reversedial"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The controller knows neither the name nor the certificate authority of the broker's listener.
func TestSeparateControllerCallsASecuredBroker(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	const scramLogin = `org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password="admin-secret";`
	for name, test := range map[string]struct {
		protocol string
		lines    []string
		expires  bool
	}{
		"client certificates": {protocol: "SSL"},
		"SCRAM": {protocol: "SASL_SSL", lines: []string{
			"sasl.enabled.mechanisms=SCRAM-SHA-512", "sasl.mechanism.controller.protocol=SCRAM-SHA-512",
			"listener.name.controller.scram-sha-512.sasl.jaas.config=" + scramLogin,
		}},
		"expiring logins": {protocol: "SASL_PLAINTEXT", lines: []string{"connections.max.reauth.ms=2000"}, expires: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			bare := slices.DeleteFunc(clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), test.protocol), func(line string) bool {
				return strings.Contains(line, "inter.broker") || strings.Contains(line, ".plaintext.")
			})
			c := newEtcdCluster(t, 1, append(bare, test.lines...)...)
			protocols := "listener.security.protocol.map=CONTROLLER:" + test.protocol
			other, dir := testutil.NewAuthority(t), t.TempDir()
			c.NodeSettings[1], c.NodeSettings[2] = []string{protocols}, append(slices.Clone(internalListener),
				protocols+",INTERNAL:SSL", "listener.name.internal.ssl.truststore.location="+other.File(dir, "ca.pem", other.PEM),
				"listener.name.internal.ssl.keystore.location="+other.Store(dir, "broker.pem", pkix.Name{CommonName: "broker"}, "127.0.0.1"),
			)
			user, err := auth.ParseScramUser("SCRAM-SHA-512=[name=admin,password=admin-secret]", func() []byte { return []byte("salt") })
			if err != nil {
				t.Fatal(err)
			}
			o := c.options(1, "controller")
			o.FirstUsers = []auth.ScramUser{user}
			if err := c.Launch(o); err != nil {
				t.Fatal(err)
			}
			controller := c.Node(1)
			c.start("broker", 2)
			c.Node(1).Await("the broker", clustertest.Serving(1))
			call := func() {
				if err := controller.AskForFailures(t.Context(), 2); err != nil {
					t.Fatal(err)
				}
			}
			call()
			if test.expires {
				later, err := controller.Spares().Dial(t.Context(), "tcp", reversedial.Address(c.Node(2).Incarnation, ""))
				if err != nil {
					t.Fatal(err)
				}
				defer later.Close()
				clustertest.Soon(t, "the end of the logins", later.(interface{ Stale() bool }).Stale)
				call()
			}
		})
	}
}

func TestOfferNeedsClusterAction(t *testing.T) {
	t.Parallel()
	c := newEtcdCluster(t, 1, clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SASL_PLAINTEXT")...)
	c.start("controller", 1)
	offer := func(user string, process metadata.ID) net.Conn {
		conn := c.Node(1).Dial(c.Node(1).QuorumAddress())
		w := &wire{t, conn}
		w.say("hs PLAIN")
		w.say(fmt.Sprintf("sa ~%s~%[1]s-secret", user))
		format := kmsg.NewRequestFormatter(kmsg.FormatterClientID("gregor-offer-" + metadata.FormatID(process)))
		conn.SetDeadline(time.Now().Add(time.Minute))
		if _, err := conn.Write(format.AppendRequest(nil, kmsg.NewPtrEnvelopeRequest(), 1)); err != nil {
			t.Fatal(err)
		}
		return conn
	}
	hasSpare := func(process metadata.ID) bool {
		conn, err := c.Node(1).Spares().DialBriefly(t.Context(), "tcp", reversedial.Address(process, ""))
		if err == nil {
			conn.Close()
		}
		return err == nil
	}
	var resp kmsg.EnvelopeResponse
	frame, err := controllerport.ReadRequest(offer("alice", metadata.ID{1}))
	if err == nil {
		_, err = protocol.ReadResponse(frame, &resp)
	}
	if err != nil || resp.ErrorCode != kerr.ClusterAuthorizationFailed.Code || hasSpare(metadata.ID{1}) {
		t.Errorf("the offer of a user: error code %d, %v", resp.ErrorCode, err)
	}
	offer("admin", metadata.ID{2})
	clustertest.Soon(t, "the offer of a node", func() bool { return hasSpare(metadata.ID{2}) })
}

func TestOnlyBrokersNeedTheInterBrokerLogin(t *testing.T) {
	t.Parallel()
	c := newEtcdCluster(t, 1, "inter.broker.listener.name=PLAINTEXT", "listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=SCRAM-SHA-512", "sasl.mechanism.inter.broker.protocol=SCRAM-SHA-512")
	if err := node.Check(t.Context(), c.options(1, "controller")); err != nil {
		t.Error(err)
	}
	if err := node.Check(t.Context(), c.options(2, "broker")); err == nil || !strings.Contains(err.Error(), "sasl.jaas.config") {
		t.Errorf("a broker without the login: %v", err)
	}
}
