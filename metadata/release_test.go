package metadata

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestIncompatibleNodes(t *testing.T) {
	for release, want := range map[int][]int32{0: {1, 2}, Release - 2: {1, 2}, Release - 1: nil, Release: nil, Release + 1: nil, Release + 2: {1, 2}} {
		img, err := FromKVs([]KV{
			{Key: liveKey(1), Value: encode(liveRecord{V: 1, Release: release}), CreateRevision: 1, ModRevision: 1},
			{Key: keyController, Value: encode(controllerRecord{V: 1, ID: 2, Release: release}), CreateRevision: 1, ModRevision: 1},
		}, 1)
		if err != nil {
			t.Fatal(err)
		}
		if got := img.IncompatibleNodes(); !slices.Equal(got, want) {
			t.Errorf("release %d: got %v, want %v", release, got, want)
		}
	}
}

func TestRecordsHaveWhatThePreviousReleaseReads(t *testing.T) {
	for value, flags := range map[string][]string{
		string(Live(Empty(), 1, Liveness{}, 0).Value):  {"release08", "aclParts", "follows", "tiers", "offers", "dropsEpochZero", "validatesSchemas"},
		string(Candidate{}.Elect(Empty(), 0)[0].Value): {"release08", "takesOffers"},
	} {
		var fields map[string]any
		if err := json.Unmarshal([]byte(value), &fields); err != nil || fields["release"] != float64(Release) {
			t.Errorf("%s has no release: %v", value, err)
		}
		for _, flag := range flags {
			if announced, _ := fields[flag].(bool); !announced {
				t.Errorf("%s lacks %s", value, flag)
			}
		}
	}
}

func TestControllerRegistersUntilItsReleaseIsStored(t *testing.T) {
	own := ControllerNode{ID: 2, Endpoint: Endpoint{Host: "standby"}, Release: Release}
	under := func(active controllerRecord, registration []byte) *Image {
		img, err := FromKVs([]KV{
			{Key: keyController, Value: encode(active), CreateRevision: 1, ModRevision: 1},
			{Key: controllerNodeKey(own.ID), Value: registration, CreateRevision: 1, ModRevision: 1},
		}, 1)
		if err != nil {
			t.Fatal(err)
		}
		return img
	}
	unnumbered := encode(controllerNodeRecord{V: 1, endpointRecord: endpointRecord(own.Endpoint)})
	if under(controllerRecord{V: 1, ID: 1, controllerAnnouncements: announcedByControllers}, unnumbered).AwaitsRegistration(own) {
		t.Error("the standby would ask a controller of 0.8.0 without end")
	}
	upgraded := controllerRecord{V: 1, ID: 1, Release: Release}
	img := under(upgraded, unnumbered)
	if got := img.Controller(own.ID).Release; got != 8 || !img.AwaitsRegistration(own) {
		t.Fatalf("the release is %d, or the standby does not register again", got)
	}
	if _, plan := RegisterController(img, ControllerNode{ID: own.ID, Endpoint: own.Endpoint}); len(plan.Commit) > 0 {
		t.Error("the registration of a standby of 0.8.0 is written twice")
	}
	_, plan := RegisterController(img, own)
	if img = under(upgraded, plan.Commit[0].Value); img.Controller(own.ID).Release != Release || img.AwaitsRegistration(own) {
		t.Errorf("the registration is %+v", img.Controller(own.ID))
	}
}

func TestNewSettingsWaitForTheUpgrade(t *testing.T) {
	for name, c := range map[string]struct {
		broker, active, standby int
		want                    string
	}{
		"all are upgraded": {Release, Release, Release, ""},
		"a broker":         {8, Release, Release, "Upgrade node 1 first"},
		"the controller":   {Release, 8, Release, "Upgrade node 2 first"},
		"a standby":        {Release, Release, 0, "Upgrade node 3 first"},
	} {
		img, err := FromKVs([]KV{
			{Key: liveKey(1), Value: encode(liveRecord{V: 1, Release: c.broker}), CreateRevision: 1, ModRevision: 1},
			{Key: keyController, Value: encode(controllerRecord{V: 1, ID: 2, Release: c.active}), CreateRevision: 1, ModRevision: 1},
			{Key: controllerNodeKey(3), Value: encode(controllerNodeRecord{V: 1, Release: c.standby}), CreateRevision: 1, ModRevision: 1},
		}, 1)
		if err != nil {
			t.Fatal(err)
		}
		set := ConfigAlteration{Resource: allBrokers(), Ops: []ConfigOp{{Key: "log.write.caching", Value: new("false")}}}
		if got := AlterConfigs(img, &Env{}, []ConfigAlteration{set})[0].Result; (got.Err == nil) != (c.want == "") || !strings.Contains(got.Message, c.want) {
			t.Errorf("%s: %+v", name, got)
		}
		const mode = "share.release.backoff.mode"
		set = ConfigAlteration{Resource: ConfigResource{Type: ConfigGroup, Name: "g"}, Ops: []ConfigOp{{Key: mode, Value: new("off")}}}
		if got := AlterConfigs(img, &Env{}, []ConfigAlteration{set})[0].Result; (got.Err == nil) != (c.want == "") || !strings.Contains(got.Message, c.want) {
			t.Errorf("%s, for a group: %+v", name, got)
		}
		if upgraded := c.want == ""; img.IsUpgraded() != upgraded || img.AwaitsUpgrade(ConfigGroup, mode) == upgraded || img.AwaitsUpgrade(ConfigGroup, "old") {
			t.Errorf("%s: upgraded is %t", name, img.IsUpgraded())
		}
		if got := img.newKeyProblem(ConfigTopic, nil, map[string]string{"delivery.delay.ms": "1"}); (got == "") != (c.want == "") {
			t.Errorf("%s, for a delay: %q", name, got)
		}
		caching := map[string]string{"write.caching": "true"}
		if got := img.newKeyProblem(ConfigTopic, nil, caching); (got == "") != (c.want == "") {
			t.Errorf("%s, for a topic: %q", name, got)
		}
		if got := img.newKeyProblem(ConfigTopic, caching, caching) + img.newKeyProblem(ConfigTopic, caching, nil); got != "" {
			t.Errorf("%s: the setting cannot be kept or deleted: %s", name, got)
		}
	}
}
