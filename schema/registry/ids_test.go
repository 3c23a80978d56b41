package registry_test

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/schema/registry"
)

func copiedVersion(subject string, id int32, text string) registry.Record {
	return registry.Record{
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, subject),
		Value: fmt.Appendf(nil, `{"id":%d,"schema":%q}`, id, text),
	}
}

func TestIDKeepsItsFirstContent(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, copies, meant := newTopic(copiedVersion("first", 1, record(0))), 0, map[int32]string{1: record(0)}
		text := rapid.Map(rapid.IntRange(0, 2), record)
		subject := func(t *rapid.T) string {
			return rapid.SampledFrom(append([]string{"new"}, s.Subjects()...)).Draw(t, "subject")
		}
		t.Repeat(map[string]func(*rapid.T){
			"copy": func(t *rapid.T) {
				copies++
				s.write([]registry.Record{copiedVersion(fmt.Sprint("copy", copies), rapid.Int32Range(1, 2).Draw(t, "id"), text.Draw(t, "text"))})
			},
			"register": func(t *rapid.T) {
				v := must(s.register(draft(subject(t), text.Draw(t, "text"))))
				if latest := must(s.Version(v.Subject, registry.Latest, false)); v.Number == latest.Number && s.ByID(v.ID, "").Text != v.Text {
					t.Fatalf("%+v got the id of another schema", v)
				}
			},
			"delete version": func(t *rapid.T) {
				_, records, _ := s.DeleteVersion(subject(t), 1, rapid.Bool().Draw(t, "permanent"), false)
				s.write(records)
			},
			"delete subject": func(t *rapid.T) {
				_, records, _ := s.DeleteSubject(subject(t), rapid.Bool().Draw(t, "permanent"), false)
				s.write(records)
			},
			"copy again": func(t *rapid.T) {
				if v, err := s.Version(subject(t), 1, false); err == nil {
					s.write([]registry.Record{copiedVersion(v.Subject, v.ID, v.Text)})
				}
			},
			"copy tombstones": func(t *rapid.T) {
				s.write([]registry.Record{{Key: copiedVersion(subject(t), 0, "").Key}, {Key: []byte(`{"keytype":"NOOP","magic":0}`)}})
			},
			"": func(t *rapid.T) {
				if s.write(s.ProtectIDs()); s.ProtectIDs() != nil || newTopic(compacted(s.log)...).LastID("") != s.LastID("") {
					t.Fatal("the ids are not protected")
				}
				meant = checkMeanings(t, s, meant)
			},
		})
	})
}

// checkMeanings returns the text of each id. It may differ from the text before only if no version has that any more.
func checkMeanings(t *rapid.T, s *topic, before map[int32]string) map[int32]string {
	texts, now, conflicts, restarted := map[int32][]string{}, map[int32]string{}, 0, newTopic(compacted(s.log)...)
	for _, subject := range s.Subjects() {
		for _, v := range must(s.Versions(subject, registry.All)) {
			if !slices.Contains(texts[v.ID], v.Text) {
				texts[v.ID] = append(texts[v.ID], v.Text)
			}
			if s.ByGUID(v.GUID)[0].Text != v.Text {
				t.Fatalf("the guid of %+v finds another schema", v)
			}
		}
	}
	for id, all := range texts {
		now[id], conflicts = s.ByID(id, "").Text, conflicts+len(all)-1
		if later := restarted.ByID(id, "").Text; later != now[id] || now[id] != before[id] && slices.Contains(all, before[id]) {
			t.Fatalf("id %d was %s, is %s, and is %s after a compaction", id, before[id], now[id], later)
		}
	}
	if s.Conflicts() != conflicts || dump(restarted.State) != dump(s.State) {
		t.Fatalf("%d conflicts, want %d, in\n%s\nafter a compaction:\n%s", s.Conflicts(), conflicts, dump(s.State), dump(restarted.State))
	}
	return now
}

func TestSoftDeletionOfAnOlderKeyKeepsTheID(t *testing.T) {
	first := copiedVersion("a", 1, record(0))
	first.Key = []byte(`{"keytype":"SCHEMA","subject":"a","version":1,"magic":0}`)
	s := newTopic(first, copiedVersion("b", 1, record(1)))
	s.write(s.ProtectIDs())
	_, records, _ := s.DeleteVersion("a", 1, false, false)
	if s.write(records); s.ByID(1, "").Subject != "a" {
		t.Error("the id has changed its schema")
	}
}

func TestOtherPartitions(t *testing.T) {
	referrer, both := copiedVersion("order", 1, ""), copiedVersion("both", 2, record(2))
	referrer.Value = []byte(`{"id":1,"schema":"[]","references":[{"name":"m","subject":"money","version":1}]}`)
	s := newTopic(copiedVersion("money", 1, record(0)), both)
	s.SetOtherPartitions([]*registry.State{newTopic(newTopic(referrer, both).Snapshot()...).State})
	if v := s.ByID(1, "order"); v.Subject != "order" || s.Conflicts() != 1 || len(must(s.Source(v)).References) != 1 || len(s.Sharing(v, false)) != 1 {
		t.Errorf("%+v, with %d conflicts", v, s.Conflicts())
	}
	if _, _, err := s.DeleteSubject("money", false, false); err == nil {
		t.Error("a referenced schema is deleted")
	}
	_, records, _ := s.DeleteSubject("both", false, false)
	s.write(records)
	if _, err := s.Version("both", 1, false); err == nil {
		t.Error("a deleted version is served")
	}
	if _, _, err := s.DeleteSubject("both", true, false); err == nil {
		t.Error("a version that would come back is deleted permanently")
	}
}

func TestManyConflictsNeedNoLargeWrite(t *testing.T) {
	s := newTopic()
	for i := range 4000 {
		s.write([]registry.Record{copiedVersion(fmt.Sprint("s", i), int32(i/2), record(i%2))})
	}
	for records := s.ProtectIDs(); records != nil; records = s.ProtectIDs() {
		if s.write(records); len(records) > 500 || len(records[0].Value) > 200 {
			t.Fatalf("%d records, the first of %d bytes", len(records), len(records[0].Value))
		}
	}
}

func TestAKeyWaitsOnlyForItsOwnRecord(t *testing.T) {
	s, kek := registry.NewState(), registry.KEK{Name: "k", KMSType: "t", KMSKeyID: "i"}
	s.EndOffset++
	s.Replay(must(kek.Put())[0])
	dek := registry.DEK{DEKSeries: registry.DEKSeries{KEK: "k", Subject: "s", Algorithm: registry.DefaultAlgorithm}, Material: "m"}
	for _, dek.Version = range []int32{1, 2} {
		s.EndOffset++
		s.Replay(must(s.Keys.CreateDEK(dek))[0])
	}
	if dek.Version = 1; s.EndOffsetOf(kek) != 1 || s.EndOffsetOf(dek) != 2 {
		t.Errorf("offsets %d and %d", s.EndOffsetOf(kek), s.EndOffsetOf(dek))
	}
}
