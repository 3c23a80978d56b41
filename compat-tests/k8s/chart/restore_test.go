package chart

import (
	"reflect"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
)

const (
	withBucket = "bucket.url=s3://backups/kafka"
	restoreAt  = "restore.at=2026-12-24T17:30:00Z"
)

func podOf(objects map[string]any, name string) core.PodTemplateSpec {
	return objects["StatefulSet/"+name].(*apps.StatefulSet).Spec.Template
}

func TestBucketValuesArrive(t *testing.T) {
	objects := render(t, "--set=bucket.url=s3://backups/kafka?region=eu-west-1&sse=aws:kms,bucket.backup=true,bucket.existingSecret=keys",
		"--set=podLabels.egress=s3,offline.ordinal=0,offline.args={config}")
	const want = "\nremote.backup.enable=true\nremote.storage.url=s3://backups/kafka?region=eu-west-1&sse=aws:kms"
	if file := objects["ConfigMap/kafka"].(*core.ConfigMap).Data["server.properties"]; !strings.Contains(file, want) {
		t.Error(file)
	}
	pod := podOf(objects, "kafka")
	optional := map[string]bool{}
	for _, e := range pod.Spec.Containers[0].Env {
		if e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil && e.ValueFrom.SecretKeyRef.Name == "keys" && e.ValueFrom.SecretKeyRef.Key == e.Name {
			optional[e.Name] = *e.ValueFrom.SecretKeyRef.Optional
		}
	}
	if !reflect.DeepEqual(optional, map[string]bool{"AWS_ACCESS_KEY_ID": false, "AWS_SECRET_ACCESS_KEY": false, "AWS_SESSION_TOKEN": true}) {
		t.Error(optional)
	}
	if pod.Labels["egress"] != "s3" || objects["Pod/kafka-offline"].(*core.Pod).Labels["egress"] != "s3" || len(pod.Spec.InitContainers) > 0 {
		t.Error(pod)
	}
	if file := render(t)["ConfigMap/kafka"].(*core.ConfigMap).Data["server.properties"]; strings.Contains(file, "remote.") {
		t.Errorf("without a bucket: %s", file)
	}
}

func TestAzureCredentialsArrive(t *testing.T) {
	const url = "--set=bucket.url=azblob://backups/kafka?endpoint=https://shop.blob.core.windows.net"
	var keys []string
	for _, e := range podOf(render(t, url, "--set=bucket.existingSecret=keys"), "kafka").Spec.Containers[0].Env {
		if e.ValueFrom != nil && e.ValueFrom.SecretKeyRef != nil && e.ValueFrom.SecretKeyRef.Name == "keys" {
			keys = append(keys, e.Name, e.ValueFrom.SecretKeyRef.Key)
		}
	}
	if !reflect.DeepEqual(keys, []string{"AZURE_STORAGE_KEY", "AZURE_STORAGE_KEY"}) {
		t.Error(keys)
	}
	objects := render(t, url, `--set=serviceAccount.create=true,serviceAccount.annotations.azure\.workload\.identity/client-id=id`,
		`--set-string=podLabels.azure\.workload\.identity/use=true`)
	pod, account := podOf(objects, "kafka"), objects["ServiceAccount/kafka"].(*core.ServiceAccount)
	if pod.Labels["azure.workload.identity/use"] != "true" || pod.Spec.ServiceAccountName != "kafka" || account.Annotations["azure.workload.identity/client-id"] != "id" {
		t.Error(pod, account)
	}
}

func TestRestoreRunsAsTheFirstController(t *testing.T) {
	const command, at = "chart-restore /etc/gregor/config/server.properties ", " --at=2026-12-24T17:30:00Z"
	for _, c := range []struct{ values, set, args string }{
		{"broker.replicaCount=1,restore.takeOver=true", "kafka", command + "--node=0 --brokers=0,1,2,3" + at + " --take-over"},
		{"replicaCount=1,persistence.enabled=false,restore.drill=true,restore.cluster=-a_b", "kafka", command + "--node=0 --brokers=0" + at + " --cluster=-a_b --drill"},
		{"dedicatedControllers.replicaCount=3", "kafka-controller", command + "--node=1000 --brokers=0,1,2" + at},
	} {
		objects := render(t, "--set=bucket.existingSecret=keys,"+withBucket+","+restoreAt+","+c.values)
		pod := podOf(objects, c.set).Spec
		restore, node := pod.InitContainers[0], pod.Containers[0]
		if args := strings.Join(restore.Args, " "); args != c.args {
			t.Errorf("%s: %s", c.values, args)
		}
		if !reflect.DeepEqual(restore.Env, node.Env) || !reflect.DeepEqual(restore.VolumeMounts, node.VolumeMounts) || restore.Image != node.Image {
			t.Errorf("%s: the restore does not run as its node: %+v", c.values, restore)
		}
		if c.set != "kafka" && len(podOf(objects, "kafka").Spec.InitContainers) > 0 {
			t.Errorf("%s: the brokers restore too", c.values)
		}
	}
}

func TestRefusedBucketValues(t *testing.T) {
	const restoring = withBucket + "," + restoreAt + ","
	for _, c := range [][2]string{
		{"bucket.backup=true", "need bucket.url"},
		{"bucket.existingSecret=keys", "need bucket.url"},
		{"bucket.url=backups", "url"},
		{"bucket.replicationUrl=s3://zones,rackAwareness.rack=a", "no fixed"},
		{"bucket.replicationUrl=s3://zones,rackAwareness.enabled=false", "needs rackAwareness.enabled"},
		{"bucket.replicationUrl=s3://key:secret@zones", "bucket.existingSecret"},
		{"bucket.url=s3://key:secret@backups", "bucket.existingSecret"},
		{"bucket.url=gs://backups?credentials=machine,bucket.existingSecret=keys", "either"},
		{withBucket + `,config.remote\.backup\.enable=true`, "the chart sets remote.backup.enable"},
		{restoreAt, "restore needs bucket.url"},
		{withBucket + ",restore.drill=true", "restore.at"},
		{withBucket + ",restore.at=yesterday", "yesterday"},
		{restoring + "restore.drill=true,restore.takeOver=true", "either"},
		{restoring + "replicaCount=1,persistence.enabled=false", "only a drill"},
		{restoring + `config.metadata\.etcd\.form\.with\.all\.voters=false`, "all.voters=true"},
		{restoring + `config.controller\.quorum\.auto\.join\.enable=false`, "join.enable=true"},
		{`podLabels.app\.kubernetes\.io/name=other`, "app.kubernetes.io/name"},
	} {
		if out, err := template("--set=" + c[0]); err == nil || !strings.Contains(out, c[1]) {
			t.Errorf("%s: %v, %.300s", c[0], err, out)
		}
	}
}

func TestDrillProvisionsNoTopics(t *testing.T) {
	const values = ",replicaCount=1,restore.drill=true,provisioning.topics[0].name=t,provisioning.topics[0].replicationFactor=3"
	if out, err := template(passwords, "--set="+withBucket+","+restoreAt+values); err != nil || strings.Contains(out, "create.topics") {
		t.Errorf("%v, %.300s", err, out)
	}
}

func TestTheBucketForReplicationNeedsNoOtherBucket(t *testing.T) {
	objects := render(t, "--set=bucket.replicationUrl=s3://zones?region=eu-west-1,bucket.existingSecret=keys")
	file := objects["ConfigMap/kafka"].(*core.ConfigMap).Data["server.properties"]
	if !strings.Contains(file, "bucket.replication.url=s3://zones?region=eu-west-1\n") || strings.Contains(file, "remote.") {
		t.Error(file)
	}
}
