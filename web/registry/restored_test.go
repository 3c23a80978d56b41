package registry

import "testing"

func TestARestoredRegistrySkipsTheIDsOfTheLostOne(t *testing.T) {
	for _, c := range []struct {
		last, want int32
		skipped    losses
	}{
		{0, 1001, losses{}}, {7, 1001, losses{30, 1}}, {1001, 1002, losses{50, 1}}, {5000, 5101, losses{30, 1}}, {5000, 5101, losses{50, 0}},
		{5000, 5301, losses{}}, {5000, 5201, losses{40, 7}}, {1<<31 - 9, 1<<31 - 1, losses{}},
	} {
		s := NewState()
		s.Restored = Restored{Floor: 1000, Margin: 100, AtMs: []int64{30, 50}, Elections: 1}
		s.Replay(Record{idsKey.bytes(), encode(idsValue{Last: map[string]int32{DefaultContext: c.last}, Skipped: c.skipped})})
		for range 3 {
			v := &Version{ID: -1, Content: &Content{Type: Avro, Text: `"long"`}}
			if err := s.identify(DefaultContext, v); err != nil || v.ID != c.want {
				t.Errorf("%+v: got the id %d, %v", c, v.ID, err)
			}
			// Neither storing the skip nor importing a skipped id changes the next id.
			for _, r := range s.ProtectIDs() {
				s.Replay(r)
			}
			s.put(&Version{Subject: "late", Number: 1, ID: min(c.last+1, c.want-1), Time: 60, Content: &Content{Type: Avro, Text: `"int"`}})
		}
	}
}
