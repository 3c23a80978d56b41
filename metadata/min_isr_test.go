package metadata

import "testing"

func TestAdoptMinISR(t *testing.T) {
	withELR := map[string]int16{featureELR: 1}
	for name, c := range map[string]struct {
		record  clusterRecord
		dynamic string
		files   []int
		want    string
	}{
		"the first broker":                    {clusterRecord{Features: withELR}, "", []int{2, 1}, "2"},
		"a later broker":                      {clusterRecord{Features: withELR}, "", []int{1, 2}, "2"},
		"below the dynamic default":           {clusterRecord{Features: withELR, FileMinISR: 1}, "3", []int{2}, "3"},
		"lowered dynamically":                 {clusterRecord{Features: withELR, FileMinISR: 2}, "1", []int{2, 1, 2}, "1"},
		"an upgrade":                          {clusterRecord{Features: withELR}, "1", []int{2, 2, 2}, "1"},
		"raised after an upgrade":             {clusterRecord{Features: withELR}, "1", []int{1, 2}, "2"},
		"without ELR":                         {clusterRecord{}, "", []int{1, 2}, ""},
		"without ELR, with a dynamic default": {clusterRecord{FileMinISR: 1}, "1", []int{2}, "1"},
	} {
		img := imageOf(t, keyCluster, c.record)
		if c.dynamic != "" {
			img = committed(t, img, Plan{Commit: []Change{putConfig(img, allBrokers(), map[string]string{minISRKey: c.dynamic})}})
		}
		for _, inFile := range c.files {
			img = committed(t, img, Plan{Commit: AdoptMinISR(img, inFile)})
		}
		if got := img.Config(allBrokers())[minISRKey]; got != c.want {
			t.Errorf("%s: the cluster has %q, want %q", name, got, c.want)
		}
	}
}
