package metadata

import "testing"

func TestRetentionOfAllFiles(t *testing.T) {
	week, forEver := Retention{Ms: 604800000, Delete: true}, Retention{Ms: -1, Delete: true}
	ofOlderBroker := map[string]string{"retention.ms": "-1", "cleanup.policy": "delete"}
	for name, c := range map[string]struct {
		stored  *Retention
		live    *liveRecord
		dynamic map[string]string
		want    Retention
	}{
		"a broker that is down":          {stored: &forEver, want: forEver},
		"a shorter time":                 {stored: &Retention{Ms: 1, Delete: true}, want: week},
		"both policies":                  {stored: &Retention{Ms: 1, Delete: true, Compact: true}, want: week},
		"no policy in common":            {stored: &Retention{Ms: 1, Compact: true}, want: Retention{Ms: week.Ms}},
		"a broker that has not run":      {want: week},
		"dropped by an older controller": {live: &liveRecord{V: 1, Retention: &forEver}, want: forEver},
		"an older broker":                {live: &liveRecord{V: 1, TopicDefaults: ofOlderBroker}, want: forEver},
		"an older broker with a dynamic default": {
			live: &liveRecord{V: 1, TopicDefaults: ofOlderBroker}, dynamic: map[string]string{"log.retention.ms": "-1"}, want: week,
		},
	} {
		kvs := []KV{
			{Key: regKey(1), Value: encode(regRecord{V: 1, Fenced: true, Retention: &week}), CreateRevision: 1, ModRevision: 1},
			{Key: regKey(2), Value: encode(regRecord{V: 1, Fenced: true, Retention: c.stored}), CreateRevision: 1, ModRevision: 1},
		}
		if c.live != nil {
			kvs = append(kvs, KV{Key: liveKey(2), Value: encode(*c.live), CreateRevision: 1, ModRevision: 1})
		}
		img, err := FromKVs(kvs, 1)
		if err == nil && c.dynamic != nil {
			img, err = img.With([]Change{putConfig(img, allBrokers(), c.dynamic)})
		}
		if err != nil {
			t.Fatal(err)
		}
		check := func(when string) {
			if got, known := img.ClusterRetention(); !known || got != c.want {
				t.Errorf("%s, %s: got %+v, want %+v", name, when, got, c.want)
			}
		}
		check("at first")
		for _, plan := range NextBrokerChanges(img, nil) {
			if img, err = img.With(plan.Commit); err != nil {
				t.Fatal(err)
			}
		}
		if plans := NextBrokerChanges(img, nil); len(plans) > 0 {
			t.Errorf("%s: the controller writes again: %+v", name, plans)
		}
		if img, err = img.With(Bury(img, 2)); err != nil {
			t.Fatal(err)
		}
		check("after the broker's end")
	}
}
