package chart

import (
	"slices"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"
)

const withTLS = "--set=tls.enabled=true,tls.existingSecret=certificate"

// settings returns the nodes' server.properties.
func settings(objects map[string]any) map[string]string {
	all := map[string]string{}
	for line := range strings.Lines(objects["ConfigMap/kafka"].(*core.ConfigMap).Data["server.properties"]) {
		key, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "=")
		all[key] = value
	}
	return all
}

func TestOnlyAValueOpensAPort(t *testing.T) {
	const unset = "(unset)"
	for _, c := range []struct {
		args      []string
		key, want string
	}{
		{nil, "listener.security.protocol.map", "CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT,INTERNAL:SASL_PLAINTEXT,EXTERNAL:SASL_PLAINTEXT"},
		{nil, "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
		{[]string{open}, "authorizer.class.name", ""},
		{[]string{open, withTLS, `--set=config.authorizer\.class\.name=own`}, "authorizer.class.name", "own"},
		{nil, "http.metrics.login.required", "true"},
		{[]string{"--set=http.requireLoginForMetrics=false"}, "http.metrics.login.required", "false"},
		{[]string{`--set=config.http\.metrics\.login\.required=false`}, "http.metrics.login.required", "false"},
		{[]string{open}, "http.metrics.login.required", unset},
		{nil, "http.tls.required", unset},
		{[]string{withTLS}, "http.tls.required", "true"},
		{[]string{withTLS, "--set=http.requireTLS=false"}, "http.tls.required", "false"},
	} {
		got, ok := settings(render(t, c.args...))[c.key]
		if !ok {
			got = unset
		}
		if got != c.want {
			t.Errorf("%v: %s=%s, want %s", c.args, c.key, got, c.want)
		}
	}
}

func TestServiceMonitorLogsIn(t *testing.T) {
	const ownACL = "Allow User:gregor-metrics Describe Cluster:LITERAL:kafka-cluster"
	cluster := apiServer(t, nil)
	for name, c := range map[string]struct {
		args                  []string
		ownUser, login, https bool
	}{
		"by default":          {nil, true, true, false},
		"with TLS":            {[]string{withTLS}, true, true, true},
		"where HTTP is fine":  {[]string{withTLS, "--set=http.requireTLS=false"}, true, true, false},
		"as the named user":   {[]string{"--set=metrics.serviceMonitor.basicAuthSecret=prometheus"}, false, true, false},
		"to public metrics":   {[]string{"--set=http.requireLoginForMetrics=false"}, false, false, false},
		"opened by a setting": {[]string{`--set=config.http\.metrics\.login\.required=false`}, false, false, false},
		"to an open release":  {[]string{open, withTLS}, false, false, false},
	} {
		objects := render(t, slices.Concat(cluster, c.args, []string{"--set=metrics.serviceMonitor.enabled=true"})...)
		monitor, err := yaml.Marshal(objects["ServiceMonitor/kafka"])
		has := func(text string) bool { return strings.Contains(string(monitor), text) }
		if err != nil || has("basicAuth") != c.login || has("scheme: https") != c.https || has("key: gregor-metrics") != c.ownUser {
			t.Errorf("%s: %v\n%s", name, err, monitor)
		}
		users, ok := objects["Secret/kafka-users"].(*core.Secret)
		if hasUser, acls := ok && len(users.Data["gregor-metrics"]) == 32, settings(objects)["create.acls"]; hasUser != c.ownUser || (acls == ownACL) != c.ownUser {
			t.Errorf("%s: the users are %v, and the ACLs %q", name, users, acls)
		}
	}
}

func TestOpenReleaseIsToldHowToStayOpen(t *testing.T) {
	for stop, objects := range map[string]map[string]string{
		"delete statefulset kafka": {statefulSetPath: `{"apiVersion":"apps/v1","kind":"StatefulSet"}`},
		"delete pods -l":           {"/api/v1/namespaces/ns/pods/kafka-0": `{"apiVersion":"v1","kind":"Pod"}`},
	} {
		upgrade := apiServer(t, objects, open)
		if out, err := template(upgrade...); err == nil || !strings.Contains(out, "set auth.enabled=false") || !strings.Contains(out, stop) {
			t.Errorf("%s: %v, %.600s", stop, err, out)
		}
		render(t, append(upgrade, open)...)
	}
	if out, err := template(apiServer(t, nil, open)...); err != nil {
		t.Errorf("after a full stop: %v, %.600s", err, out)
	}
}
