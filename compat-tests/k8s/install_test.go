package k8s

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// firstSteps does what the notes tell a new user, and runs the chart's test.
func (r *release) firstSteps(notes string) {
	r.Helper()
	if out := r.followNotes(notes); !strings.Contains(out, "world") {
		r.Errorf("the notes' commands ended with %q", out)
	}
	r.expectUntouched(r.pods()...)
	r.run("helm test kafka")
}

func (r *release) expectHello() {
	r.Helper()
	if out := r.gregor("consume hello --config /etc/gregor/config/client.properties", ""); !strings.Contains(out, "world") {
		r.Errorf("the record is gone: %q", out)
	}
}

func (r *release) expectVoters(ids string) {
	r.Helper()
	var voters []string
	for line := range strings.Lines(r.tool("kafka-metadata-quorum", "describe --replication")) {
		if strings.Contains(line, "Leader") || strings.Contains(line, "Follower") {
			voters = append(voters, strings.Fields(line)[0])
		}
	}
	if slices.Sort(voters); strings.Join(voters, ",") != ids {
		r.Errorf("the voters are %v, want %s", voters, ids)
	}
}

func httpStatus(address string) int {
	resp, err := http.Get("http://" + address)
	if err != nil {
		return 0
	}
	resp.Body.Close()
	return resp.StatusCode
}

func TestDefaults(t *testing.T) {
	r := newRelease(t)
	r.firstSteps(r.deploy(""))
	cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), r.client(r.asAdmin()))
	r.check(err)
	racks := map[string]bool{}
	for _, b := range cluster.Brokers {
		racks[*b.Rack] = true
	}
	if got := fmt.Sprint(racks); got != "map[zone-a:true zone-b:true zone-c:true]" {
		t.Errorf("racks: %s", got)
	}
	if r.admits(9092) {
		t.Error("a client gets in without a password")
	}
	for page, want := range map[string]int{":9644/metrics": http.StatusOK, ":9644/metrics/kafka": http.StatusUnauthorized, ":8081/subjects": http.StatusUnauthorized} {
		if status := httpStatus(r.host(0) + page); status != want {
			t.Errorf("%s: %d", page, status)
		}
	}
	r.run("helm uninstall kafka")
	r.await("all pods to stop", func() bool { return len(r.pods()) == 0 })
	r.deploy("")
	r.expectHello()
}

func TestColdStart(t *testing.T) {
	r := newRelease(t)
	r.followNotes(r.deploy(""))
	r.run("kubectl scale statefulset/kafka --replicas 0")
	r.await("all pods to stop", func() bool { return len(r.pods()) == 0 })
	r.run("kubectl scale statefulset/kafka --replicas 1")
	r.await("one to live", func() bool { return httpStatus(r.host(0)+":9644/livez") == http.StatusOK })
	if status := httpStatus(r.host(0) + ":9644/readyz"); status != http.StatusServiceUnavailable {
		t.Errorf("/readyz without a majority: %d", status)
	}
	r.run("kubectl scale statefulset/kafka --replicas 2")
	r.await("two of three to be ready", func() bool { return r.readyPods() == 2 })
	r.expectUntouched(r.pods()...)
}

// Before Kubernetes 1.35 the rack is empty, and some platforms choose the user.
func TestSingleNodeWithoutVolume(t *testing.T) {
	r := newRelease(t)
	r.firstSteps(r.deploy("replicaCount=1,persistence.enabled=false,podSecurityContext.runAsUser=54321," +
		"rackAwareness.enabled=false,extraEnvVars[0].name=KAFKA_BROKER_RACK"))
}

func TestGrow(t *testing.T) {
	r := newRelease(t)
	r.followNotes(r.deploy("replicaCount=1"))
	r.deploy("replicaCount=3")
	if defaults := r.tool("kafka-configs", "--describe --entity-type brokers --entity-default"); !strings.Contains(defaults, " min.insync.replicas=2 ") {
		t.Errorf("three nodes do not require two replicas:\n%s", defaults)
	}
	r.await("three replicas of the first topic", func() bool {
		return strings.Contains(r.tool("kafka-topics", "--describe --topic hello"), "ReplicationFactor: 3")
	})
	three := r.pods()
	r.deploy("broker.replicaCount=2")
	r.expectUntouched(three...)
	r.expectVoters("0,1,2")
	r.expectRefusal(upgrade+"replicaCount=1", "cannot fall")

	r.tool("kafka-topics", "--create --topic load --partitions 6")
	l := r.startLoad(100)
	r.deploy("replicaCount=5,broker.replicaCount=0")
	l.report("brokers become controllers", 1)
	l.finish()
	r.expectVoters("0,1,2,3,4")
	r.expectHello()
}

// The steps are those of docs/emergencies/kubernetes.md.
func TestLostVolume(t *testing.T) {
	r := newRelease(t)
	r.deploy(withLoadTopic)
	l, lost := r.startLoad(100), r.pod(2).UID
	r.run("kubectl delete pvc/data-kafka-2 pod/kafka-2")
	r.await("a new kafka-2", func() bool { return r.pod(2).UID != lost && ready(r.pod(2)) })
	r.awaitRoll()
	r.expectVoters("0,1,2")
	l.report("replacement", 1)
	l.finish()
}

func TestAPIServerTakesTheManifests(t *testing.T) {
	r := newRelease(t)
	// The API server has no definitions of Certificate and ServiceMonitor.
	manifests := r.run("helm template kafka " + chart + " -f chart/testdata/everything.yaml" +
		" --set metrics.serviceMonitor.enabled=false,tls.certManager.issuerRef.name=,tls.existingSecret=mine" +
		" --set-json tls.certManager.extraDnsNames=[],tls.certManager.extraIPAddresses=[] --set dedicatedControllers.replicaCount=3")
	file := t.TempDir() + "/all.yaml"
	apply := "kubectl apply --dry-run=server --validate=strict -f " + file
	r.check(os.WriteFile(file, []byte(manifests), 0o600))
	r.run(apply)
	r.check(os.WriteFile(file, []byte(strings.ReplaceAll(manifests, "preStop", "prestop")), 0o600))
	r.expectRefusal(apply, "unknown field")
}

func TestTopicRules(t *testing.T) {
	r := newRelease(t)
	deploy := func(rules string) string {
		r.run(upgrade+"replicaCount=1,auth.enabled=true", "--set-json=provisioning.topicRules="+rules)
		return r.tool("kafka-configs", "--describe --entity-type brokers --entity-default")
	}
	if got := deploy(`{"keep":"topics:* deny:delete","never-set":""}`); !strings.Contains(got, "topic.rule.keep=topics:* deny:delete") {
		t.Errorf("after the installation: %s", got)
	}
	r.awaitRoll()
	pods := r.pods()
	if got := deploy(`{"keep":""}`); strings.Contains(got, "topic.rule.") {
		t.Errorf("after the removal: %s", got)
	}
	r.expectUntouched(pods...)
}
