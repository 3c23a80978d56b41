package k8s

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregor-broker/gregor/compat-tests/k8s/kubelet"
)

const (
	withTLS     = "tls.enabled=true,tls.existingSecret=certificate"
	withoutAuth = "auth.enabled=false"
)

func (r *release) putCertificate(serial int64) {
	domain := r.namespace + ".svc.cluster.local"
	r.putSecret("certificate", map[string]string{
		"ca.crt":           authority().pem,
		"tls-combined.pem": authority().issue(serial, "kafka", "kafka."+domain, "*.kafka-headless."+domain, "*.kafka-controller-headless."+domain, kubelet.HostIP),
	})
}

func overTLS() kgo.Opt { return kgo.DialTLSConfig(authority().clientConfig()) }

func as(user, password string) kgo.Opt {
	return kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism())
}

// asAdmin uses the generated password.
func (r *release) asAdmin() kgo.Opt { return as("admin", r.secret("kafka-users", "admin")) }

// admits reports whether a port of the first pod answers such a client.
func (r *release) admits(port int, opts ...kgo.Opt) bool {
	c := r.client(append(opts, kgo.SeedBrokers(fmt.Sprint(r.host(0), ":", port)), kgo.RequestRetries(0))...)
	defer c.Close()
	_, err := c.SeedBrokers()[0].Request(r.Context(), kmsg.NewPtrDescribeClusterRequest())
	return err == nil
}

func TestTLS(t *testing.T) {
	r := newRelease(t)
	r.putCertificate(1)
	r.firstSteps(r.deploy(withTLS + "," + withoutAuth + "," + withLoadTopic))
	if !r.admits(9092, overTLS()) || r.admits(9092) || r.admits(9093, overTLS()) || r.admits(9094, overTLS()) {
		t.Error("a client without a certificate must get in on 9092 with TLS, and nowhere else")
	}
	l, pods := r.startLoad(100, overTLS()), r.pods()
	r.putCertificate(2)
	for ordinal := range pods {
		r.await("the new certificate", func() bool {
			c, err := tls.Dial("tcp", r.host(ordinal)+":9092", authority().clientConfig())
			r.check(err)
			defer c.Close()
			return c.ConnectionState().PeerCertificates[0].SerialNumber.Int64() == 2
		})
	}
	l.report("renewal", 0)
	r.expectUntouched(pods...)
	r.deploy("image.tag=next")
	l.report("roll", 1)
	l.finish()
}

func TestUsers(t *testing.T) {
	r := newRelease(t)
	r.firstSteps(r.deploy("auth.users.alice=one,auth.users.bob=two," +
		"auth.acls[0].user=bob,auth.acls[0].operations={Write},auth.acls[0].topic=hello," + withLoadTopic))
	admin := r.asAdmin()
	if !r.admits(9092, as("bob", "two")) || r.admits(9092) || r.admits(9093) || r.admits(9094) || r.admits(9094, admin) {
		t.Error("a client must get in on 9092 with a password, and nowhere else")
	}
	if status := httpStatus(r.host(0) + ":8081/subjects"); status != 401 {
		t.Errorf("the registry without a login: %d", status)
	}
	write := func() error {
		return r.client(as("alice", "one")).ProduceSync(t.Context(), &kgo.Record{Topic: "hello"}).FirstErr()
	}
	if err := write(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("without an entry: %v", err)
	}
	r.tool("kafka-acls", "--add --allow-principal User:alice --producer --consumer --topic hello --group *")
	r.check(write())
	r.check(r.client(as("bob", "two")).ProduceSync(t.Context(), &kgo.Record{Topic: "hello"}).FirstErr())

	l, pods := r.startLoad(100, admin), r.pods()
	r.run(upgrade + "auth.users.alice=new,auth.users.bob=null")
	r.await("the new password", func() bool { return r.admits(9092, as("alice", "new")) })
	if r.admits(9092, as("alice", "one")) || r.admits(9092, as("bob", "two")) || !r.admits(9092, admin) {
		t.Error("an old password still works, or the generated one no longer")
	}
	l.report("changed passwords", 0)
	r.expectUntouched(pods...)
	r.deploy("image.tag=next")
	l.report("roll", 1)
	l.finish()
}

// A cluster with data gets TLS, users of an existing Secret, node ports and one more broker.
func TestSecuredFromOutside(t *testing.T) {
	r := newRelease(t)
	r.followNotes(r.deploy(withoutAuth + "," + withLoadTopic))
	r.putCertificate(1)
	r.putSecret("people", map[string]string{"admin": "secret\n"})
	values := withTLS + ",auth.enabled=true,auth.existingSecret=people,broker.replicaCount=1," +
		"externalAccess.bootstrap.enabled=true,externalAccess.bootstrap.nodePort=30089,serviceAccount.create=true," +
		"externalAccess.enabled=true,externalAccess.nodePorts={30090,30091,30092,30093},externalAccess.domain=" + kubelet.HostIP
	r.expectRefusal(upgrade+values, "delete statefulset kafka --cascade=foreground")
	r.run("kubectl delete statefulset kafka --cascade=foreground")
	r.deploy(values)
	r.expectHello()

	outside := []kgo.Opt{kgo.SeedBrokers(kubelet.HostIP + ":30093"), overTLS(), as("admin", "secret")}
	cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), r.client(outside...))
	r.check(err)
	for _, b := range cluster.Brokers {
		if b.Host != kubelet.HostIP || b.Port != 30090+b.NodeID {
			t.Errorf("broker %d advertises %s:%d", b.NodeID, b.Host, b.Port)
		}
	}
	if r.admits(9095, overTLS()) {
		t.Error("the external listener asks for no password")
	}
	l := r.startLoad(100, outside...)
	r.deploy("image.tag=next")
	l.report("roll", 1)
	l.finish()
}

func TestDedicatedControllers(t *testing.T) {
	r := newRelease(t)
	r.putCertificate(1)
	notes := r.deploy(withTLS + ",replicaCount=1,dedicatedControllers.replicaCount=3")
	r.run("kubectl rollout status statefulset/kafka-controller")
	r.firstSteps(notes)
	r.expectVoters("1000,1001,1002")
	if metrics, console := httpStatus(r.host(0)+":9644/metrics"), httpStatus(r.host(0)+":9644/ui/"); metrics != http.StatusOK || console != http.StatusForbidden {
		t.Errorf("without TLS, /metrics answers %d and the console %d", metrics, console)
	}
	r.expectRefusal(upgrade+"dedicatedControllers.replicaCount=0", "keep it at 3")
	if passed, log := r.preSync("dedicatedControllers.replicaCount=1" + withOwnSecrets); passed || !strings.Contains(log, "keep it at 3") {
		t.Errorf("the hook lets the controllers go: %s", log)
	}
	r.deploy("image.tag=next")
	r.run("kubectl rollout status statefulset/kafka-controller")
	r.expectHello()
}
