package k8s

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const chart = "../../charts/gregor"

// release is the chart under the name kafka, in a namespace of its own. The namespace admits only
// pods of the standard "restricted".
type release struct {
	*testing.T
	namespace string
}

func newRelease(t *testing.T) *release {
	r := &release{t, strings.ToLower(strings.TrimPrefix(t.Name(), "Test") + "-" + rand.Text()[:3])}
	r.check(lab.API.Call(http.MethodPost, "/api/v1/namespaces", core.Namespace{
		ObjectMeta: meta.ObjectMeta{Name: r.namespace, Labels: map[string]string{"pod-security.kubernetes.io/enforce": "restricted"}},
	}))
	t.Cleanup(func() {
		r.run("kubectl delete statefulsets,pods,services --all --force --wait=false")
		r.await("the pods to go", func() bool { return len(r.pods()) == 0 })
		r.cordon(false)
		_ = os.RemoveAll(lab.VolumeDir(r.namespace, "")) // only to save space
	})
	return r
}

func (r *release) check(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *release) await(what string, done func() bool) {
	r.Helper()
	began := time.Now()
	if !poll(done) {
		r.Fatalf("waited in vain for %s", what)
	}
	r.Logf("waited %.1f s for %s", time.Since(began).Seconds(), what)
}

// try runs kubectl or helm. The line is split at blanks, and the other arguments are not.
func (r *release) try(line string, more ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*patience)
	defer cancel()
	args := slices.Concat(strings.Fields(line), more, []string{"-n", r.namespace})
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", line, err, out)
	}
	return string(out), err
}

func (r *release) run(line string, more ...string) string {
	r.Helper()
	out, err := r.try(line, more...)
	r.check(err)
	return out
}

func (r *release) expectRefusal(line, reason string) {
	r.Helper()
	if out, err := r.try(line); err == nil || !strings.Contains(out, reason) {
		r.Fatalf("%s was not refused with %q: %s", line, reason, out)
	}
}

const upgrade = "helm upgrade --install --reset-then-reuse-values kafka " + chart + " --set="

// deploy installs or upgrades, waits for the roll, and returns the notes.
func (r *release) deploy(values string) string {
	r.Helper()
	notes := r.run(upgrade + values)
	r.awaitRoll()
	return notes
}

func (r *release) awaitRoll() {
	r.Helper()
	r.run("kubectl rollout status statefulset/kafka")
	r.await("all pods to be ready", func() bool { return r.readyPods() == len(r.pods()) })
}

// followNotes runs each "kubectl exec" that the notes show, and returns the output of the last.
func (r *release) followNotes(notes string) (out string) {
	r.Helper()
	for line := range strings.Lines(notes) {
		if before, args, ok := strings.Cut(line, " -- /gregor "); ok {
			_, input, _ := strings.Cut(before, "echo '")
			input, _, _ = strings.Cut(input, "'")
			out = r.gregor(args, input)
		}
	}
	return out
}

// gregor runs a command in the first pod.
func (r *release) gregor(args, input string) string {
	r.Helper()
	cmd, err := lab.Exec(r.Context(), r.pod(0), strings.Fields(args)...)
	r.check(err)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.Fatalf("gregor %s: %v\n%s", args, err, out)
	}
	return string(out)
}

// tool runs one of Kafka's tools in the first pod.
func (r *release) tool(name, args string) string {
	r.Helper()
	return r.gregor(name+" --bootstrap-server kafka:9092 --command-config /etc/gregor/config/client.properties "+args, "")
}

// pod returns an empty one where there is none.
func (r *release) pod(ordinal int) *core.Pod {
	if p := lab.Pods.Get(r.namespace, fmt.Sprint("kafka-", ordinal)); p != nil {
		return p
	}
	return &core.Pod{}
}

// pods are those of the nodes, without those of hooks.
func (r *release) pods() []*core.Pod {
	return slices.DeleteFunc(lab.Pods.List(r.namespace), func(p *core.Pod) bool { return p.Spec.RestartPolicy == core.RestartPolicyNever })
}

func (r *release) host(ordinal int) string {
	return fmt.Sprintf("kafka-%d.kafka-headless.%s.svc.cluster.local", ordinal, r.namespace)
}

func ready(p *core.Pod) bool {
	return len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].Ready
}

func restarted(p *core.Pod) bool {
	return len(p.Status.ContainerStatuses) > 0 && p.Status.ContainerStatuses[0].RestartCount > 0
}

func (r *release) readyPods() int {
	return len(slices.DeleteFunc(r.pods(), func(p *core.Pod) bool { return !ready(p) }))
}

// expectUntouched checks that these pods still run their first process.
func (r *release) expectUntouched(pods ...*core.Pod) {
	r.Helper()
	for _, before := range pods {
		if now := lab.Pods.Get(r.namespace, before.Name); now == nil || now.UID != before.UID || now.DeletionTimestamp != nil || restarted(now) {
			r.Errorf("%s was restarted", before.Name)
		}
	}
}

// cordon closes all nodes for new pods, or opens them.
func (r *release) cordon(closed bool) {
	for _, node := range lab.Nodes {
		r.check(lab.API.Call(http.MethodPatch, "/api/v1/nodes/"+node, map[string]any{"spec": map[string]bool{"unschedulable": closed}}))
	}
}

func (r *release) putSecret(name string, data map[string]string) {
	r.Helper()
	path, secret := "/api/v1/namespaces/"+r.namespace+"/secrets", core.Secret{ObjectMeta: meta.ObjectMeta{Name: name}, StringData: data}
	if lab.API.Call(http.MethodPost, path, secret) != nil {
		r.check(lab.API.Call(http.MethodPut, path+"/"+name, secret))
	}
}

func (r *release) secret(name, key string) string {
	r.Helper()
	return r.run("kubectl get secret "+name, fmt.Sprintf("-o=go-template={{index .data %q | base64decode}}", key))
}
