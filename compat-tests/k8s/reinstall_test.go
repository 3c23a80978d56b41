package k8s

import (
	"strings"
	"testing"
)

func TestReinstall(t *testing.T) {
	r := newRelease(t)
	// Helm 3 knows only this way to apply.
	const single = "replicaCount=1,auth.enabled=true --server-side=false"
	r.followNotes(r.deploy("auth.users.bob=two," + single))
	admin := r.asAdmin()
	r.run("helm uninstall kafka")
	r.await("all pods to stop", func() bool { return len(r.pods()) == 0 })

	r.expectRefusal(upgrade+"replicaCount=3", "second cluster")
	r.deploy(single)
	r.expectHello()
	r.await("the user that was left out to go", func() bool { return !r.admits(9092, as("bob", "two")) })
	if !r.admits(9092, admin) {
		t.Error("the generated password has changed")
	}

	r.deploy("auth.existingSecret=kafka-users,auth.existingNodeSecret=kafka-node")
	r.run("kubectl get secrets kafka-users kafka-node")
}

func TestFailedInstallIsCorrected(t *testing.T) {
	r := newRelease(t)
	r.run(upgrade + "nodeSelector.disk=none")
	r.await("three pending pods", func() bool { return len(r.pods()) == 3 })
	notes := r.run(upgrade + "nodeSelector=null")
	_, advice, ok := strings.Cut(notes, "delete pods --wait=false -l ")
	if !ok {
		t.Fatalf("the notes name no way out: %s", notes)
	}
	r.run("kubectl delete pods --wait=false -l " + strings.Fields(advice)[0])
	r.awaitRoll()
}

// The lab cannot expand a claim, so this plays the other steps of docs/kubernetes-operations.md.
func TestLargerVolumes(t *testing.T) {
	r := newRelease(t)
	r.deploy("replicaCount=1")
	pods := r.pods()
	r.run("kubectl delete statefulset kafka --cascade=orphan")
	r.deploy("persistence.size=20Gi")
	r.expectUntouched(pods...)
}

// Other charts have put such labels into fields that cannot change, or made labels of more than 63 characters.
func TestLongestNameAndNewLabels(t *testing.T) {
	r := newRelease(t)
	name := strings.Repeat("k", 50)
	for _, values := range []string{"replicaCount=1,fullnameOverride=" + name, "commonLabels.team=data"} {
		r.run(upgrade + values)
		r.run("kubectl rollout status --timeout=2m statefulset/" + name)
	}
	if pods := r.pods(); len(pods) != 1 || pods[0].Labels["team"] != "data" {
		t.Errorf("after the upgrade: %v", pods)
	}
	r.run("helm rollback kafka 1")
}

// Kafka's default of three replicas for the topic of offsets is too much for a single node.
func TestGroupOnASingleNode(t *testing.T) {
	r := newRelease(t)
	r.followNotes(r.deploy("replicaCount=1"))
	if out := r.tool("kafka-console-consumer", "--topic hello --group g --from-beginning --max-messages 1 --timeout-ms 60000"); !strings.Contains(out, "world") {
		t.Errorf("the group read %q", out)
	}
}
