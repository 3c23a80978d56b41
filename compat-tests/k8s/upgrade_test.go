package k8s

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	core "k8s.io/api/core/v1"
)

// lastOpenChart is release 0.8.0, the last whose chart had no authentication by default.
const lastOpenChart = "5043f0d3"

// installOldChart installs that release's chart, and writes the record of its notes.
func (r *release) installOldChart(values string) {
	r.Helper()
	dir := r.TempDir()
	if out, err := exec.Command("sh", "-c", `git -c safe.directory='*' -C ../.. archive "$0" charts | tar -x -C "$1"`, lastOpenChart, dir).CombinedOutput(); err != nil {
		r.Fatalf("%v: %s", err, out)
	}
	notes := r.run("helm install kafka --set="+values, dir+"/charts/gregor")
	r.awaitRoll()
	r.followNotes(notes)
}

func TestUpgradeOfAnOpenRelease(t *testing.T) {
	r := newRelease(t)
	r.installOldChart(withLoadTopic)
	l, pods := r.startLoad(100, kgo.ClientID("anonymous")), r.pods()
	const plain = "helm upgrade kafka " + chart
	for _, flags := range []string{"", " --set=image.tag=next", " --reset-then-reuse-values"} {
		r.expectRefusal(plain+flags, "set auth.enabled=false")
	}
	r.expectUntouched(pods...)
	for _, flags := range []string{" --reuse-values --set=image.tag=next", " --set=image.tag=next," + withoutAuth} {
		r.run(plain + flags)
		r.awaitRoll()
		l.report("roll", 1)
	}
	l.finish()
	r.expectHello()
}

// The old chart's ServiceMonitor has no user, and the new chart adds one.
func TestUpgradeOfAServiceMonitor(t *testing.T) {
	r := newRelease(t)
	file := t.TempDir() + "/definition.yaml"
	r.check(os.WriteFile(file, []byte(serviceMonitorDefinition), 0o600))
	r.run("kubectl apply -f " + file)
	r.run("kubectl wait --for=condition=Established -f " + file)
	r.putCertificate(1)
	r.installOldChart(withTLS + ",auth.enabled=true,metrics.serviceMonitor.enabled=true," + withLoadTopic)
	l := r.startLoad(100, overTLS(), r.asAdmin())
	r.deploy("image.tag=next")
	l.report("roll", 1)
	l.finish()

	for ordinal := range r.pods() {
		r.await("the metrics of the topic", func() bool { return strings.Contains(r.scrape(ordinal), `topic="load"`) })
		if status := httpStatus(r.host(ordinal) + ":9644/metrics/kafka"); status != http.StatusForbidden {
			t.Errorf("without TLS and a password: %d", status)
		}
	}
	prometheus := r.client(overTLS(), as("gregor-metrics", r.secret("kafka-users", "gregor-metrics")))
	if err := prometheus.ProduceSync(t.Context(), &kgo.Record{}).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a record of the ServiceMonitor's user: %v", err)
	}
}

const serviceMonitorDefinition = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: servicemonitors.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {kind: ServiceMonitor, plural: servicemonitors}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
`

// scrape reads the ServiceMonitor's endpoint with the names of topics from a pod, as Prometheus would.
func (r *release) scrape(ordinal int) string {
	r.Helper()
	var endpoint struct {
		Scheme, Path string
		BasicAuth    struct{ Username, Password core.SecretKeySelector }
		TLSConfig    struct{ ServerName string }
	}
	r.check(json.Unmarshal([]byte(r.run("kubectl get servicemonitor kafka -o jsonpath={.spec.endpoints[1]}")), &endpoint))
	req := must(http.NewRequestWithContext(r.Context(), http.MethodGet, endpoint.Scheme+"://"+r.host(ordinal)+":9644"+endpoint.Path, nil))
	user, password := endpoint.BasicAuth.Username, endpoint.BasicAuth.Password
	req.SetBasicAuth(r.secret(user.Name, user.Key), r.secret(password.Name, password.Key))
	config := authority().clientConfig()
	config.ServerName = endpoint.TLSConfig.ServerName
	resp, err := (&http.Transport{TLSClientConfig: config, DisableKeepAlives: true}).RoundTrip(req)
	r.check(err)
	defer resp.Body.Close()
	return string(must(io.ReadAll(resp.Body)))
}
