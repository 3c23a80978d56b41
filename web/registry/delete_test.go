package registry_test

import (
	"testing"

	"github.com/gregor-broker/gregor/web/registry"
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
