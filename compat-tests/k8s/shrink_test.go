package k8s

import (
	"fmt"
	"os"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

// expectHookRefuses runs a command that must fail with the hook's words and leave the pods alone.
func (r *release) expectHookRefuses(line, reason string) {
	r.Helper()
	pods := r.pods()
	shape := "kubectl get statefulset/kafka configmap/kafka -o jsonpath={..generation}{..data}"
	before := r.run(shape)
	r.expectRefusal(line, reason)
	if r.run(shape) != before {
		r.Errorf("%s changed the release", line)
	}
	r.expectUntouched(pods...)
}

// withOwnSecrets is what the chart requires for users when it is rendered without the cluster.
const withOwnSecrets = ",auth.existingSecret=users,auth.existingNodeSecret=nodes"

// preSync runs the hook as Argo CD does: rendered without the cluster, and before any other object.
func (r *release) preSync(values string) (passed bool, log string) {
	r.Helper()
	file := r.TempDir() + "/hook.yaml"
	r.check(os.WriteFile(file, []byte(r.run("helm template kafka "+chart+" -s templates/check.yaml --set="+values)), 0o600))
	r.run("kubectl delete --ignore-not-found -f " + file)
	r.run("kubectl create -f " + file)
	var phase core.PodPhase
	r.await("the hook to end", func() bool {
		phase = core.PodPhase(r.run("kubectl get pod kafka-check -o jsonpath={.status.phase}"))
		return phase == core.PodSucceeded || phase == core.PodFailed
	})
	return phase == core.PodSucceeded, r.run("kubectl logs kafka-check")
}

func (r *release) moveHello(broker int) {
	r.Helper()
	r.gregor("kafka-reassign-partitions --bootstrap-server kafka:9092 --command-config /etc/gregor/config/client.properties --reassignment-json-file /dev/stdin --execute",
		fmt.Sprintf(`{"version":1,"partitions":[{"topic":"hello","partition":0,"replicas":[%d]}]}`, broker))
	r.await("the move", func() bool {
		return strings.Contains(r.tool("kafka-topics", "--describe --topic hello"), fmt.Sprintf("Replicas: %d\t", broker))
	})
}

func TestRollbackKeepsControllers(t *testing.T) {
	r := newRelease(t)
	r.followNotes(r.deploy("replicaCount=1"))
	r.deploy("replicaCount=3")
	r.expectHookRefuses("helm rollback kafka 1", "Keep replicaCount at 3")
	for values, reason := range map[string]string{"replicaCount=1" + withOwnSecrets: "Keep replicaCount at 3", withoutAuth: "delete statefulset"} {
		if passed, log := r.preSync(values); passed || !strings.Contains(log, reason) {
			t.Errorf("%s as Argo CD does it: passed %v, %s", values, passed, log)
		}
	}
	// Helm leaves a refused rollback pending. This is the way out that the hook names.
	pods := r.pods()
	r.expectRefusal(upgrade, "another operation")
	r.run("helm rollback kafka 2")
	r.deploy("")
	r.expectUntouched(pods...)
	r.expectVoters("0,1,2")
	r.expectHello()
}

func TestRollbackOfControllersThatNeverJoined(t *testing.T) {
	r := newRelease(t)
	r.followNotes(r.deploy("replicaCount=1"))
	r.run(upgrade + `replicaCount=3,config.num\.partitions=many`)
	r.await("kafka-2 to fail", func() bool { return restarted(r.pod(2)) })
	r.run("helm rollback kafka 1")
	r.awaitRoll()
	r.expectHello()
}

func TestRemoveBrokers(t *testing.T) {
	r := newRelease(t)
	const secured = withTLS + ",auth.enabled=true,replicaCount=1"
	if passed, log := r.preSync(secured + withOwnSecrets); !passed {
		t.Errorf("before the first installation: %s", log)
	}
	r.putCertificate(1)
	r.followNotes(r.deploy(secured))
	r.deploy("broker.replicaCount=1")
	r.moveHello(1)
	const reason = "broker 1 has 1"
	r.expectHookRefuses(upgrade+"broker.replicaCount=0,broker.drain=false", reason)
	r.expectHookRefuses("helm rollback kafka 1", reason)
	r.run("helm rollback kafka 2")
	if passed, log := r.preSync(secured + withOwnSecrets); passed || !strings.Contains(log, reason) {
		t.Errorf("as Argo CD does it: passed %v, %s", passed, log)
	}
	r.deploy("broker.replicaCount=0,broker.drain=true")
	r.await("the broker to go", func() bool { return len(r.pods()) == 1 })
	r.expectHello()
}

func TestHookLetsAStoppedClusterHeal(t *testing.T) {
	r := newRelease(t)
	r.followNotes(r.deploy("replicaCount=1"))
	r.run(upgrade + `broker.replicaCount=1,config.num\.partitions=many`)
	r.run("kubectl delete pod kafka-0")
	r.await("all pods to fail", func() bool { return restarted(r.pod(0)) && restarted(r.pod(1)) })
	r.run("helm rollback kafka 1")
	r.awaitRoll()
	r.expectHello()
}
