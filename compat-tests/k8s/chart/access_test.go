package chart

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	networking "k8s.io/api/networking/v1"
	policy "k8s.io/api/policy/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
)

func selects(t *testing.T, s *meta.LabelSelector, pod map[string]string) bool {
	t.Helper()
	selector, err := meta.LabelSelectorAsSelector(s)
	if err != nil {
		t.Fatal(err)
	}
	return selector.Matches(labels.Set(pod))
}

// reaches reports whether the policy lets a pod of the release's namespace connect to a port.
func reaches(t *testing.T, p *networking.NetworkPolicy, pod map[string]string, port int) bool {
	t.Helper()
	return slices.ContainsFunc(p.Spec.Ingress, func(rule networking.NetworkPolicyIngressRule) bool {
		return slices.ContainsFunc(rule.Ports, func(p networking.NetworkPolicyPort) bool { return p.Port.IntValue() == port }) &&
			(len(rule.From) == 0 || slices.ContainsFunc(rule.From, func(peer networking.NetworkPolicyPeer) bool { return selects(t, peer.PodSelector, pod) }))
	})
}

func TestNarrowedPolicyAdmitsTheReleasesOwnPods(t *testing.T) {
	objects := render(t, everything)
	p := objects["NetworkPolicy/kafka"].(*networking.NetworkPolicy)
	for name, c := range map[string]struct {
		labels map[string]string
		ports  []int
	}{
		"a node":      {objects["StatefulSet/kafka"].(*apps.StatefulSet).Spec.Template.Labels, []int{8081, 9092, 9093, 9094, 9095, 9644}},
		"the check":   {objects["Pod/kafka-check"].(*core.Pod).Labels, []int{8081, 9092, 9095, 9644}},
		"the test":    {objects["Pod/kafka-test"].(*core.Pod).Labels, []int{8081, 9092, 9095, 9644}},
		"another pod": {map[string]string{"app": "shop"}, []int{9095}},
	} {
		for _, port := range []int{8081, 9092, 9093, 9094, 9095, 9644} {
			if got := reaches(t, p, c.labels, port); got != slices.Contains(c.ports, port) {
				t.Errorf("%s reaches %d: %v", name, port, got)
			}
		}
	}
}

func TestTestPodMountsOnlyWhatAClientNeeds(t *testing.T) {
	mounted := map[string][]string{}
	for _, v := range render(t, everything)["Pod/kafka-test"].(*core.Pod).Spec.Volumes {
		if v.Secret != nil {
			mounted[v.Secret.SecretName] = nil // without items, all keys are mounted
			for _, item := range v.Secret.Items {
				mounted[v.Secret.SecretName] = append(mounted[v.Secret.SecretName], item.Key)
			}
		}
	}
	if !reflect.DeepEqual(mounted, map[string][]string{"kafka-users": {"admin"}, "kafka-tls": {"ca.crt"}}) {
		t.Error(mounted)
	}
}

func TestUsersSwitchTheLoginLinkOff(t *testing.T) {
	for want, args := range map[string][]string{"off": {everything}, "auto": {everything, `--set=config.console\.login\.link=auto`}, "": {open}} {
		_, rest, _ := strings.Cut(render(t, args...)["ConfigMap/kafka"].(*core.ConfigMap).Data["server.properties"], "console.login.link=")
		if got, _, _ := strings.Cut(rest, "\n"); got != want {
			t.Errorf("%v: %q", args, got)
		}
	}
}

// The recovery commands use helm template, also for a release with generated passwords.
func TestOfflinePodNeedsNoNamedSecrets(t *testing.T) {
	if objects := render(t, "--set=auth.users.admin=,auth.existingNodeSecret=,offline.ordinal=0,offline.args={version}"); objects["Pod/kafka-offline"] == nil || objects["Secret/kafka-node"] != nil {
		t.Error(slices.Sorted(maps.Keys(objects)))
	}
}

func TestExternalServicesWithoutUsersCarryAWarning(t *testing.T) {
	for want, values := range map[bool]string{true: open + ",externalAccess.enabled=true,externalAccess.type=LoadBalancer,externalAccess.domain=example.org", false: everything} {
		if _, got := render(t, values)["Service/kafka-0-external"].(*core.Service).Annotations["gregor/warning"]; got != want {
			t.Errorf("%s: %v", values, got)
		}
	}
}

func TestDedicatedControllersGetNoClients(t *testing.T) {
	objects := render(t, everything, "--set=dedicatedControllers.replicaCount=3,offline.ordinal=1001,offline.args={version}")
	set := objects["StatefulSet/kafka-controller"].(*apps.StatefulSet).Spec
	controller := set.Template.Labels
	for name, object := range objects {
		own := strings.Contains(name, "kafka-controller")
		switch o := object.(type) {
		case *core.Service:
			if selects(t, &meta.LabelSelector{MatchLabels: o.Spec.Selector}, controller) != own {
				t.Errorf("%s selects %v", name, o.Spec.Selector)
			}
		case *policy.PodDisruptionBudget:
			if selects(t, o.Spec.Selector, controller) != own {
				t.Errorf("%s selects %v", name, o.Spec.Selector)
			}
		case *networking.NetworkPolicy:
			if !selects(t, &o.Spec.PodSelector, controller) || !reaches(t, o, controller, 9094) {
				t.Errorf("the policy leaves the controllers out: %v", o.Spec)
			}
		}
	}
	files := objects["ConfigMap/kafka"].(*core.ConfigMap).Data
	if set.Ordinals.Start != 1000 || strings.Contains(files["pods.properties"], "broker,controller") || !strings.Contains(files["pods.properties"], "1002.process.roles=controller") ||
		!strings.Contains(files["server.properties"], "voters=1000@kafka-controller-1000.kafka-controller-headless.ns.svc.cluster.local:9093,1001@") {
		t.Error(set.Ordinals, files)
	}
	volumes := objects["Pod/kafka-offline"].(*core.Pod).Spec.Volumes
	if claim := volumes[len(volumes)-1].PersistentVolumeClaim.ClaimName; claim != "data-kafka-controller-1001" {
		t.Error(claim)
	}
}
