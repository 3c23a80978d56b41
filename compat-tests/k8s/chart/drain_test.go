package chart

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
)

// installed plays an API server that has the release with three controllers and three more brokers. It returns the flags of an upgrade.
func installed(t *testing.T, readyPods int) []string {
	set := fmt.Sprintf(`{"apiVersion":"apps/v1","kind":"StatefulSet","status":{"readyReplicas":%d}}`, readyPods)
	return append(apiServer(t, map[string]string{statefulSetPath: set}, everything, "--set=broker.replicaCount=3"), everything)
}

const statefulSetPath = "/apis/apps/v1/namespaces/ns/statefulsets/kafka"

// apiServer plays an API server that has the objects at these paths, and the ConfigMap of a release with these values. It returns the
// flags with which Helm's lookup asks that server.
func apiServer(t *testing.T, objects map[string]string, values ...string) []string {
	configMap, err := json.Marshal(render(t, values...)["ConfigMap/kafka"])
	if err != nil {
		t.Fatal(err)
	}
	responses := map[string]string{
		"/version":                               `{"major":"1","minor":"28","gitVersion":"v1.28.0"}`,
		"/api":                                   `{"kind":"APIVersions","versions":["v1"]}`,
		"/api/v1/namespaces/ns/configmaps/kafka": string(configMap),
		"/api/v1/namespaces/ns/secrets":          `{"apiVersion":"v1","kind":"SecretList","items":[]}`,
	}
	maps.Copy(responses, objects)
	var groups []string
	for group, kinds := range map[string][]string{
		"": {"ConfigMap", "Pod", "Secret", "PersistentVolumeClaim", "Service", "ServiceAccount"}, "apps": {"StatefulSet"}, "policy": {"PodDisruptionBudget"},
		"networking.k8s.io": {"NetworkPolicy"}, "cert-manager.io": {"Certificate"}, "monitoring.coreos.com": {"ServiceMonitor"},
	} {
		version, path := "v1", "/api/v1"
		if group != "" {
			version, path = group+"/v1", "/apis/"+group+"/v1"
			groups = append(groups, fmt.Sprintf(`{"name":%q,"versions":[{"groupVersion":%q,"version":"v1"}]}`, group, version))
		}
		var list []string
		for _, kind := range kinds {
			list = append(list, fmt.Sprintf(`{"name":"%ss","kind":%q,"namespaced":true,"verbs":["get","list"]}`, strings.ToLower(kind), kind))
		}
		responses[path] = fmt.Sprintf(`{"kind":"APIResourceList","groupVersion":%q,"resources":[%s]}`, version, strings.Join(list, ","))
	}
	responses["/apis"] = `{"kind":"APIGroupList","groups":[` + strings.Join(groups, ",") + `]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if responses[r.URL.Path] == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, responses[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	t.Setenv("KUBECACHEDIR", t.TempDir())
	file := filepath.Join(t.TempDir(), "kubeconfig")
	config := `{"apiVersion":"v1","kind":"Config","current-context":"c","contexts":[{"name":"c","context":{"cluster":"c"}}],` +
		`"clusters":[{"name":"c","cluster":{"server":"` + server.URL + `"}}]}`
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	return []string{"--dry-run=server", "--is-upgrade", "--disable-openapi-validation", "--kubeconfig=" + file}
}

func TestFewerBrokersAreDrainedFirst(t *testing.T) {
	objects := render(t, append(installed(t, 6), "--set=broker.replicaCount=1")...)
	const rest = " --config=/etc/gregor/config/client.properties --timeout=1m 4 5"
	check := objects["Pod/kafka-check"].(*core.Pod)
	for name, want := range map[string][2]string{
		"Job/kafka-drain": {"pre-upgrade", "broker drain --wait --if-registered"}, "Job/kafka-unregister": {"post-upgrade", "broker remove"},
	} {
		job := objects[name].(*batch.Job)
		pod := job.Spec.Template
		if args := strings.Join(pod.Spec.Containers[0].Args, " "); job.Annotations["helm.sh/hook"] != want[0] || args != want[1]+rest {
			t.Errorf("%s: %v, %s", name, job.Annotations, args)
		}
		if job.Annotations["helm.sh/hook-weight"] != "-1" || pod.Labels["gregor/hook-of"] != "kafka" || pod.Labels["app.kubernetes.io/name"] != "" {
			t.Errorf("%s must run before the check, pass the network policy, and not count as a node: %v, %v", name, job.Annotations, pod.Labels)
		}
		if retries := *job.Spec.BackoffLimit > 0; retries != (name == "Job/kafka-unregister") {
			t.Errorf("%s has the backoffLimit %d", name, *job.Spec.BackoffLimit)
		}
		for _, v := range pod.Spec.Volumes {
			if v.Secret != nil && len(v.Secret.Items) != 1 {
				t.Errorf("%s has more than a client needs of %v", name, v.Secret)
			}
		}
	}
	if check.Annotations["helm.sh/hook"] != "pre-rollback,pre-upgrade" || check.Annotations["helm.sh/hook-weight"] != "" {
		t.Errorf("the check does not follow the drain: %v", check.Annotations)
	}
}

func TestWhenNothingIsDrained(t *testing.T) {
	running := slices.Clip(installed(t, 6))
	for name, args := range map[string][]string{
		"as many brokers":     append(running, "--set=broker.replicaCount=3"),
		"more brokers":        append(running, "--set=broker.replicaCount=4"),
		"turned off":          append(running, "--set=broker.replicaCount=1,broker.drain=false"),
		"the cluster is down": append(installed(t, 0), "--set=broker.replicaCount=1"),
		"without the cluster": {everything, "--set=broker.replicaCount=0"},
	} {
		if objects := render(t, args...); objects["Job/kafka-drain"] != nil || objects["Job/kafka-unregister"] != nil {
			t.Errorf("%s: there is a Job", name)
		}
	}
}
