package node_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509/pkix"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/access"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/node/internal/controllerport"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	withAuthorizer = "authorizer.class.name=" + access.StandardAuthorizer
	allowEveryone  = "allow.everyone.if.no.acl.found=true"
	// unmapped stands for a controller listener in a file without listener.security.protocol.map.
	unmapped = "unmapped"
)

var (
	aliceReadsSalaries = metadata.ACL{
		ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Name: "salaries", Pattern: metadata.ACLPatternLiteral},
		ACLEntry:    metadata.ACLEntry{Principal: "User:alice", Host: "*", Operation: metadata.ACLRead, Permission: metadata.ACLAllow},
	}
	aliceReadsSchemas = metadata.ACL{
		ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Name: "_schemas", Pattern: metadata.ACLPatternLiteral},
		ACLEntry:    aliceReadsSalaries.ACLEntry,
	}
	aliceDescribesCluster = clusterACL("User:alice", metadata.ACLDescribe)
	anonymousActs         = clusterACL("User:ANONYMOUS", metadata.ACLClusterAction)
)

func clusterACL(principal string, operation metadata.ACLOperation) metadata.ACL {
	return metadata.ACL{
		ACLResource: metadata.ACLResource{Type: metadata.ACLCluster, Name: metadata.ACLClusterName, Pattern: metadata.ACLPatternLiteral},
		ACLEntry:    metadata.ACLEntry{Principal: principal, Host: "*", Operation: operation, Permission: metadata.ACLAllow},
	}
}

// tryCreateACLs returns the first outcome that is an error.
func tryCreateACLs(t *testing.T, n *clustertest.Node, acls ...metadata.ACL) metadata.Outcome {
	t.Helper()
	outcomes, err := n.Controller.CreateACLs(t.Context(), acls)
	if err != nil {
		t.Fatal(err)
	}
	for _, outcome := range outcomes {
		if outcome.Err != nil {
			return outcome
		}
	}
	return metadata.Outcome{}
}

func createACLs(t *testing.T, n *clustertest.Node, acls ...metadata.ACL) {
	t.Helper()
	if outcome := tryCreateACLs(t, n, acls...); outcome.Err != nil {
		t.Fatal(outcome)
	}
}

// authorization is a node's authorizer, with what it grants User:ANONYMOUS.
type authorization struct {
	name     string
	settings []string
	acls     []metadata.ACL
	// grantsData is access to the topic salaries and to the schemas, and grantsNode is CLUSTER_ACTION.
	grantsData, grantsNode bool
}

var authorizations = []authorization{
	{name: "none", grantsData: true, grantsNode: true},
	{name: "default", settings: []string{withAuthorizer}},
	{name: "everyone", settings: []string{withAuthorizer, allowEveryone}, grantsNode: true},
	{name: "everyone but the cluster", settings: []string{withAuthorizer, allowEveryone}, acls: []metadata.ACL{aliceDescribesCluster}},
	{name: "ACL for anonymous", settings: []string{withAuthorizer, allowEveryone}, acls: []metadata.ACL{anonymousActs}, grantsNode: true},
	{name: "anonymous super user", settings: []string{withAuthorizer, "super.users=User:ANONYMOUS"}, grantsData: true, grantsNode: true},
	{name: "accept plaintext", settings: []string{withAuthorizer, node.AcceptPlaintext + "=true"}},
}

// TestStrangerGetsNothingThatTheAuthorizerDenies states the rule for all ports: a client on another machine, without a password or a
// certificate, gets no more than the listeners and the authorizer grant User:ANONYMOUS, or the node does not start. The one
// exception is controller.listener.accept.plaintext, with which the stranger passes as a node.
func TestStrangerGetsNothingThatTheAuthorizerDenies(t *testing.T) {
	t.Parallel()
	authority, dir := testutil.NewAuthority(t), t.TempDir()
	keys := []string{
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + authority.Store(dir, "node.pem", pkix.Name{CommonName: "node"}, clustertest.IP(1)),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + authority.File(dir, "ca.pem", authority.PEM),
	}
	trusting := authority.Client("")
	trusting.ServerName = clustertest.IP(1)
	protocols := []string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}
	for _, clients := range testutil.Size([]string{"SASL_SSL"}, protocols) {
		for _, controller := range append([]string{unmapped}, testutil.Size([]string{"PLAINTEXT"}, protocols)...) {
			for _, a := range authorizations {
				// etcd needs the real clock.
				clustertest.RunCase(t, clients+"/"+controller+"/"+a.name, clustertest.Options{RealClock: true}, func(t *testing.T, c *clustertest.Cluster) {
					checkStranger(t, c, stranger{t, c, trusting}, clients, controller, a, keys)
				})
			}
		}
	}
}

func checkStranger(t *testing.T, c *clustertest.Cluster, s stranger, clients, controller string, a authorization, keys []string) {
	t.Helper()
	settings := slices.Concat(keys, a.settings, []string{
		"node.id=1", "process.roles=broker,controller", "log.dirs=" + t.TempDir(), "controller.quorum.voters=1@" + clustertest.IP(1) + ":9093",
		"listeners=" + clients + "://:9092,CONTROLLER://:9093", "advertised.listeners=" + clients + "://" + clustertest.IP(1) + ":9092",
		"security.inter.broker.protocol=" + clients, "http.address=0.0.0.0:9644", "schema.registry.address=0.0.0.0:8081",
		"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", "sasl.mechanism.controller.protocol=PLAIN",
		"listener.name." + clients + ".plain.sasl.jaas.config=" + clustertest.PlainEntry, "listener.name.controller.plain.sasl.jaas.config=" + clustertest.PlainEntry,
	})
	if controller != unmapped {
		settings = append(settings, "listener.security.protocol.map="+clients+":"+clients+",CONTROLLER:"+controller)
	}
	options := node.Options{Config: clustertest.Values(t, settings...), Network: c.Network.Host(clustertest.IP(1)), FS: vfs.OS{}, Log: c.Logger(1)}

	var lineToAdd string
	switch {
	case controller == unmapped && clients != "PLAINTEXT":
		lineToAdd = "listener.security.protocol.map=" + clients + ":" + clients + ",CONTROLLER:" + clients
	case (controller == unmapped || controller == "PLAINTEXT") && a.name == "default":
		lineToAdd = node.AcceptPlaintext + "=true"
	}
	if lineToAdd != "" {
		for step, err := range map[string]error{"check": node.Check(t.Context(), options), "start": c.Launch(options)} {
			if err == nil || !strings.Contains(err.Error(), lineToAdd) {
				t.Errorf("the %s does not name %s: %v", step, lineToAdd, err)
			}
		}
		return
	}
	if err := c.Launch(options); err != nil {
		t.Fatal(err)
	}
	defer c.StopAll() // before the log directory is removed
	c.CreateTopic("salaries", 1, 1)
	if a.settings != nil {
		createACLs(t, c.Node(1), append([]metadata.ACL{aliceReadsSalaries, aliceReadsSchemas}, a.acls...)...)
	}

	acceptsPlaintext, asksNoPassword := a.name == "accept plaintext", func(protocol string) bool { return !strings.HasPrefix(protocol, "SASL") }
	data := asksNoPassword(clients) && a.grantsData
	nodes := asksNoPassword(controller) && a.grantsNode || acceptsPlaintext
	for _, try := range []struct {
		what      string
		got, want bool
	}{
		{"a topic from the broker", s.speaks(":9092", describesSalaries), data},
		{"a node's call at the broker", s.speaks(":9092", callsAsNode), asksNoPassword(clients) && a.grantsNode},
		{"a topic from the controller", s.speaks(":9093", describesSalaries), asksNoPassword(controller) && a.grantsData},
		{"a node's call at the controller", s.speaks(":9093", callsAsNode), nodes},
		{"etcd's client calls", s.speaks(":9093", opensGRPC), nodes},
		{"etcd's peer calls", s.speaks(":9093", getsPage("/members", "peerURLs")), nodes},
		// These are stricter: the console asks for a login without an authorizer, and the metrics do so with one.
		{"the console", s.speaks(":9644", getsPage("/ui/topics", "salaries")), data && a.settings != nil},
		{"the commands' routes", s.speaks(":9644", getsPage("/clients/topics", "salaries")), data && a.settings != nil},
		{"metrics with names", s.speaks(":9644", getsPage("/metrics/kafka", "salaries")), data && a.settings == nil},
		{"the schemas", s.speaks(":8081", getsPage("/config", "compatibilityLevel")), data},
	} {
		if try.got != try.want {
			t.Errorf("the stranger gets %s: %v, want %v", try.what, try.got, try.want)
		}
	}
}

// stranger connects from the clients' machine to node 1.
type stranger struct {
	t   *testing.T
	c   *clustertest.Cluster
	tls *tls.Config
}

// speaks reports whether an exchange succeeds at a port, with or without TLS.
func (s stranger) speaks(port string, exchange func(net.Conn) bool) bool {
	s.t.Helper()
	address := clustertest.IP(1) + port
	return slices.ContainsFunc([]func() net.Conn{
		func() net.Conn { return s.c.Dial(address) },
		func() net.Conn { return tls.Client(s.c.Dial(address), s.tls) },
	}, func(dial func() net.Conn) bool {
		conn, deadline := dial(), time.Now().Add(time.Minute)
		defer conn.Close()
		if err := conn.SetDeadline(deadline); err != nil {
			s.t.Fatal(err)
		}
		succeeded := exchange(conn)
		if time.Now().After(deadline) {
			s.t.Fatalf("%s has neither responded nor closed the connection", address)
		}
		return succeeded
	})
}

// askOnce returns nil if the connection is closed instead.
func askOnce(conn net.Conn, req kmsg.Request) kmsg.Response {
	if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, req, 1)); err != nil {
		return nil
	}
	frame, err := controllerport.ReadRequest(conn) // responses are framed like requests
	if err != nil {
		return nil
	}
	resp := req.ResponseKind()
	if _, err := protocol.ReadResponse(frame, resp); err != nil {
		return nil
	}
	return resp
}

func describesSalaries(conn net.Conn) bool {
	resource := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "salaries"}
	resp, ok := askOnce(conn, &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{resource}}).(*kmsg.DescribeConfigsResponse)
	return ok && resp.Resources[0].ErrorCode == 0
}

func callsAsNode(conn net.Conn) bool {
	req := &kmsg.EnvelopeRequest{RequestData: []byte{1}}
	resp, ok := askOnce(conn, req).(*kmsg.EnvelopeResponse)
	return ok && resp.ErrorCode != kerr.ClusterAuthorizationFailed.Code
}

// opensGRPC reports whether the server responds to the preface of HTTP/2 with its settings.
func opensGRPC(conn net.Conn) bool {
	const settingsFrame = 4
	var header [9]byte
	if _, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"); err != nil {
		return false
	}
	_, err := io.ReadFull(conn, header[:])
	return err == nil && header[3] == settingsFrame
}

// getsPage reports whether a page has a text.
func getsPage(path, text string) func(net.Conn) bool {
	return func(conn net.Conn) bool {
		if _, err := io.WriteString(conn, "GET "+path+" HTTP/1.0\r\nHost: "+clustertest.IP(1)+"\r\n\r\n"); err != nil {
			return false
		}
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return err == nil && resp.StatusCode == http.StatusOK && strings.Contains(string(body), text)
	}
}
