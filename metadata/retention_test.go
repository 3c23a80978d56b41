package metadata

import "testing"

func TestRetentionOfAllFiles(t *testing.T) {
	week, forEver := Retention{Ms: 604800000, Delete: true}, Retention{Ms: -1, Delete: true}
	for name, c := range map[string]struct {
		stored *Retention
		want   Retention
	}{
		"a broker that is down":     {stored: &forEver, want: forEver},
		"a shorter time":            {stored: &Retention{Ms: 1, Delete: true}, want: week},
		"both policies":             {stored: &Retention{Ms: 1, Delete: true, Compact: true}, want: week},
		"no policy in common":       {stored: &Retention{Ms: 1, Compact: true}, want: Retention{Ms: week.Ms}},
		"a broker that has not run": {want: week},
	} {
		img := imageOf(t, regKey(1), regRecord{V: 1, Fenced: true, Retention: &week}, regKey(2), regRecord{V: 1, Fenced: true, Retention: c.stored})
		if got, known := img.ClusterRetention(); !known || got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
