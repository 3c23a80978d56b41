package registry_test

import (
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

// A subject has one record for its deletions, so compaction keeps only the last.
func TestDeletedVersionsStayDeletedAfterCompaction(t *testing.T) {
	s := newTopic()
	deleteSubject := func() {
		_, records, err := s.DeleteSubject("s", false, false)
		if err != nil {
			t.Fatal(err)
		}
		s.write(records)
	}
	first := must(s.register(draft("s", record(1))))
	must(s.register(draft("s", record(2))))
	deleteSubject()
	s.write(must(s.SetMode("s", registry.Import, true)))
	again := draft("s", record(1))
	again.ID, again.Number = first.ID, first.Number
	must(s.register(again))
	deleteSubject()
	if before, after := dump(s.State), dump(newTopic(compacted(s.log)...).State); before != after {
		t.Errorf("before a restart:\n%safter it:\n%s", before, after)
	}
}

// A request finds a version in one turn of the State, and asks who shares its id in the next.
func TestSharingOfAVersionThatIsGoneMeanwhile(t *testing.T) {
	s := newTopic()
	v := must(s.register(draft("s", record(1))))
	deleteForGood(t, s, "s")
	if all := s.Sharing(v, true); len(all) > 0 {
		t.Errorf("%d versions share the id", len(all))
	}
}

// Another registry may have kept one id in two forms.
func TestGUIDsOfAnIDThatIsGone(t *testing.T) {
	s := newTopic(
		registry.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`), Value: []byte(`{"id":1,"schema":"\"int\""}`)},
		registry.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"b","version":1,"magic":1}`), Value: []byte(`{"id":1,"schema":"{\"type\":\"int\"}"}`)},
	)
	guid := must(s.Version("a", 1, false)).GUID
	deleteForGood(t, s, "a")
	deleteForGood(t, s, "b")
	if all := s.ByGUID(guid); len(all) > 0 {
		t.Errorf("%d versions have the guid", len(all))
	}
}

func deleteForGood(t *testing.T, s *topic, subject string) {
	t.Helper()
	for _, permanent := range []bool{false, true} {
		_, records, err := s.DeleteSubject(subject, permanent, false)
		if err != nil {
			t.Fatal(err)
		}
		s.write(records)
	}
}
