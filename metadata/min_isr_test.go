package metadata

import "testing"

func TestAdoptMinISR(t *testing.T) {
	const down = -1
	for name, c := range map[string]struct {
		withoutELR, unreplicated bool
		former                   int
		dynamic                  string
		// files has the values of the two brokers at each step.
		files [][2]int
		want  string
	}{
		"all files":                {former: 1, dynamic: "1", files: [][2]int{{2, 1}, {2, down}, {2, 3}}, want: "2"},
		"one file":                 {former: 2, dynamic: "2", files: [][2]int{{22, 2}, {22, down}}, want: "2"},
		"lowered files":            {former: 2, dynamic: "2", files: [][2]int{{1, 1}}, want: "2"},
		"below the default":        {former: 1, dynamic: "3", files: [][2]int{{2, 2}}, want: "3"},
		"a lowered default":        {former: 2, dynamic: "1", files: [][2]int{{2, down}, {2, 2}}, want: "1"},
		"a corrected mistake":      {former: 22, dynamic: "1", files: [][2]int{{1, 1}, {2, 2}}, want: "2"},
		"an upgrade":               {dynamic: "1", files: [][2]int{{2, down}, {2, 2}}, want: "1"},
		"raised after an upgrade":  {dynamic: "1", files: [][2]int{{1, 1}, {2, 2}}, want: "2"},
		"grown during the upgrade": {unreplicated: true, dynamic: "1", files: [][2]int{{down, 2}, {2, 2}}, want: "2"},
		"without ELR":              {withoutELR: true, former: 1, dynamic: "1", files: [][2]int{{2, 2}}, want: "1"},
	} {
		record, defaults := clusterRecord{FileMinISR: c.former}, map[string]string{minISRKey: c.dynamic}
		if !c.withoutELR {
			record.Features = map[string]int16{featureELR: 1}
		}
		for step, files := range c.files {
			replicas := []int32{0, 1}
			if c.unreplicated && step == 0 {
				replicas = replicas[:1]
			}
			topic, partition := topicRecord{ID: textID{1}, Partitions: 1}, partitionRecord{Replicas: replicas, ISR: replicas}
			pairs := []any{keyCluster, record, partKey(ID{1}, 0), partition, topicKey("t"), topic}
			for id, inFile := range files {
				if pairs = append(pairs, regKey(int32(id)), regRecord{}); inFile != down {
					pairs = append(pairs, liveKey(int32(id)), liveRecord{FileMinISR: inFile})
				}
			}
			img := imageOf(t, pairs...)
			img = committed(t, img, Plan{Commit: []Change{putConfig(img, allBrokers(), defaults)}})
			img = committed(t, img, Plan{Commit: AdoptMinISR(img)})
			if again := AdoptMinISR(img); again != nil {
				t.Errorf("%s: step %d writes again: %v", name, step, again)
			}
			record, defaults = img.cluster.record, img.Config(allBrokers())
		}
		if got := defaults[minISRKey]; got != c.want {
			t.Errorf("%s: the cluster has %q, want %q", name, got, c.want)
		}
	}
}
