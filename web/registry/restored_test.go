package registry

import "testing"

func TestARestoredRegistrySkipsTheIDsOfTheLostOne(t *testing.T) {
	for _, c := range []struct {
		last, want int32
		givenMs    int64
	}{{0, 1001, 0}, {7, 1001, 49}, {1001, 1002, 50}, {5000, 5101, 49}, {5101, 5102, 51}, {5000, 5201, 29}} {
		s := NewState()
		s.Restored = Restored{Floor: 1000, Margin: 100, AtMs: []int64{30, 50}}
		if c.last > 0 {
			s.put(&Version{Subject: "old", Number: 1, ID: c.last, Time: c.givenMs, Content: &Content{Type: Avro, Text: `"int"`}})
		}
		v := &Version{ID: -1, Content: &Content{Type: Avro, Text: `"long"`}}
		if err := s.identify(DefaultContext, v); err != nil || v.ID != c.want {
			t.Errorf("%+v: got the id %d, %v", c, v.ID, err)
		}
	}
}
