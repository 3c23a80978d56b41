package k8s

import (
	"net/http"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	withBackup = "bucket.url=file:///bucket,bucket.backup=true,extraVolumes[0].name=bucket,extraVolumes[0].persistentVolumeClaim.claimName=bucket," +
		"extraVolumeMounts[0].name=bucket,extraVolumeMounts[0].mountPath=/bucket"
	asClient = " --config /etc/gregor/config/client.properties"
)

// deployAndBackUp leaves a restore point with the record of the notes.
func (r *release) deployAndBackUp(values string) {
	r.Helper()
	r.check(lab.API.Call(http.MethodPost, "/api/v1/namespaces/"+r.namespace+"/persistentvolumeclaims", core.PersistentVolumeClaim{
		ObjectMeta: meta.ObjectMeta{Name: "bucket"},
		Spec: core.PersistentVolumeClaimSpec{
			AccessModes: []core.PersistentVolumeAccessMode{core.ReadWriteMany},
			Resources:   core.VolumeResourceRequirements{Requests: core.ResourceList{"storage": resource.MustParse("1Gi")}},
		},
	}))
	r.followNotes(r.deploy(values))
	if !strings.Contains(values, withoutAuth) {
		r.gregor("tier backup"+asClient, "")
	} else {
		r.gregor("tier backup -b localhost:9092", "") // an anonymous client must be on the broker's machine
	}
}

// loseCluster leaves only the bucket and the certificate. Generated passwords are lost too.
func (r *release) loseCluster() {
	r.Helper()
	r.run("helm uninstall kafka")
	r.await("all pods to stop", func() bool {
		r.run("kubectl delete pods --all --force --ignore-not-found")
		return len(r.pods()) == 0
	})
	r.run("kubectl delete pvc --field-selector metadata.name!=bucket")
	r.run("kubectl delete secrets kafka-users kafka-node --ignore-not-found")
}

// restoreNow waits for a full second, because restore.at has no fractions and must not precede the restore point.
func restoreNow() string {
	at := time.Now().Truncate(time.Second).Add(time.Second)
	time.Sleep(time.Until(at))
	return ",restore.at=" + at.UTC().Format(time.RFC3339)
}

func (r *release) awaitRestoreLog(pod, text string) {
	r.Helper()
	r.await(pod+" to log "+text, func() bool {
		out, err := r.try("kubectl logs -c restore " + pod)
		return err == nil && strings.Contains(out, text)
	})
}

func TestRestore(t *testing.T) {
	r := newRelease(t)
	const values = withBackup + "," + withTLS + ",auth.enabled=true"
	r.putCertificate(1)
	r.deployAndBackUp(values)
	r.loseCluster()

	restoring := values + ",restore.takeOver=true" + restoreNow()
	r.deploy(restoring)
	r.awaitRestoreLog("kafka-0", "Restored the metadata")
	r.expectHello()
	r.expectVoters("0,1,2")
	r.tool("kafka-configs", "--alter --entity-type brokers --entity-default --delete-config log.deletion.paused")

	// The values stay in place, and take the cluster back neither at a restart nor after a second loss.
	r.gregor("produce hello again"+asClient, "")
	r.run("kubectl delete pod kafka-0")
	r.awaitRestoreLog("kafka-0", "this node has data")
	r.awaitRoll()
	r.gregor("tier backup"+asClient, "")
	r.loseCluster()
	r.run(upgrade + restoring)
	r.awaitRestoreLog("kafka-0", "was already restored")

	r.run(upgrade + values + restoreNow())
	r.run("kubectl delete pods --wait=false -l app.kubernetes.io/name=gregor,app.kubernetes.io/instance=kafka")
	r.awaitRoll()
	if out := r.gregor("consume hello"+asClient, ""); out != "world\nagain\n" {
		t.Errorf("after the second restore: %q", out)
	}
}

func TestRestoreWithDedicatedControllers(t *testing.T) {
	r := newRelease(t)
	const values = withBackup + "," + withoutAuth + ",replicaCount=1,dedicatedControllers.replicaCount=3"
	r.deployAndBackUp(values)
	r.loseCluster()
	r.deploy(values + ",restore.takeOver=true" + restoreNow())
	r.expectHello()
	r.expectVoters("1000,1001,1002")
}

func TestDrill(t *testing.T) {
	r := newRelease(t)
	const values = withBackup + ",auth.enabled=true," + withLoadTopic + ",provisioning.topics[0].replicationFactor=3"
	r.deployAndBackUp(values)
	pods := r.pods()
	r.run("helm install drill " + chart + " --set=" + values + ",extraVolumeMounts[0].readOnly=true,replicaCount=1,restore.drill=true" + restoreNow())
	r.run("kubectl rollout status statefulset/drill")
	consume, err := lab.Exec(t.Context(), lab.Pods.Get(r.namespace, "drill-0"), strings.Fields("consume hello"+asClient)...)
	r.check(err)
	if out, err := consume.CombinedOutput(); err != nil || string(out) != "world\n" {
		t.Errorf("the drill has %q: %v", out, err)
	}
	r.gregor("tier backup"+asClient, "")
	r.expectUntouched(pods...)
}
