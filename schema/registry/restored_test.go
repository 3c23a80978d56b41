package registry

import "testing"

func TestARestoredRegistrySkipsTheIDsOfTheLostOne(t *testing.T) {
	for _, c := range []struct{ last, floor, want int32 }{
		{0, 0, 1001}, {7, 0, 1008}, {1001, 1000, 1002}, {5000, 990, 5101}, {5000, 700, 5301}, {5000, 1200, 5101}, {1<<31 - 9, 0, 1<<31 - 4},
	} {
		s := NewState()
		s.Restored = Restored{Floor: 1000, Margin: 100}
		s.Replay(Record{idsKey.bytes(), encode(idsValue{Last: map[string]int32{DefaultContext: c.last}, Floor: c.floor})})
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
