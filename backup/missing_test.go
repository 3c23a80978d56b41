package backup

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// markBucket writes the id object, without which no object counts as lost.
func (l *lab) markBucket() {
	must(l.t, putChecked(l.t.Context(), l.bucket, object.IDName(labCluster), []byte(labCluster)))
}

// Each letter of t-0 is in an object or a bundle of its own. Each is lost in turn, in each way.
func TestADamagedObjectCostsOnlyItsOwnRecords(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const letters = "abcdef"
		l.markBucket()
		var names []string
		var p *Point
		for i, letter := range letters {
			if l.produce(0, string(letter)); i < 3 {
				names = append(names, l.copyOut(0, 0))
			} else {
				p = l.point()
				names = append(names, bundlesFolder(labCluster)+p.Bundles[len(p.Bundles)-1].name())
			}
		}
		for offset, name := range names {
			intact, err := remote.ReadAll(t.Context(), l.bucket, name, 1<<20)
			must(t, err)
			damaged := [][]byte{nil, intact[:len(intact)-1], slices.Clone(intact), slices.Clone(intact)}
			damaged[2][5] ^= 1
			damaged[3][len(intact)-3] ^= 1
			for way, content := range damaged {
				if must(t, l.bucket.Delete(t.Context(), name)); content != nil {
					must(t, putChecked(t.Context(), l.bucket, name, content))
				}
				findings, err := p.Check(t.Context(), l.bucket, "", true)
				if err != nil || len(findings) != 1 || !strings.Contains(findings[0], fmt.Sprintf("the offsets %d to %d:", offset, offset)) {
					t.Errorf("offset %d, damage %d: the check found %q, %v", offset, way, findings, err)
				}
				l.commit(metadata.Op{Kind: metadata.OpDeletePrefix, Key: metadata.MissingPrefix})
				l.wantRestored(p, "?|")

				missing, _, err := p.findMissing(t.Context(), l.bucket, fullReadBudget, p.Cuts, true)
				must(t, err)
				l.commit(metadata.PutMissing(missing)...)
				want := letters[:offset] + letters[offset+1:]
				if offset == len(letters)-1 {
					want += "." // the log still ends at the cut
				}
				l.wantRestored(p, want+"|")
				must(t, l.bucket.Delete(t.Context(), name))
				must(t, putChecked(t.Context(), l.bucket, name, intact))
				l.wantRestored(p, want+"|") // a replica that finds the object after all builds the same log
			}
		}
	})
}

func TestATransactionWhoseMarkerIsMissingKeepsItsOutcome(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const committed, aborted, abortedLater, inABundle = 1, 2, 3, 4
		b := l.point().newBuild(Cut{PartitionID: metadata.PartitionID{Topic: labTopic}, End: 20}, openLogs(t, vfs.NewMem(), 1), l.config, "/d")
		b.key, b.missing = &metadata.Tier{End: 3}, []metadata.MissingOffsets{{From: 4, To: 10}}
		b.noteAborted(&object.Footer{Aborted: []object.Aborted{
			{ProducerID: committed, FirstOffset: 8, LastOffset: 12}, {ProducerID: aborted, FirstOffset: 1, LastOffset: 9}, {ProducerID: abortedLater, FirstOffset: 2, LastOffset: 10},
		}})
		for producer := int64(committed); producer <= inABundle; producer++ {
			batch := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{
				LeaderEpoch: 3, BaseTimestamp: 1, Producer: &protocol.Producer{ID: producer}, Transactional: true,
			}, []protocol.Record{{}}))
			batch.SetBaseOffset(producer - 1)
			must(t, b.append(batch))
		}
		must(t, b.finish())
		log := b.logs.Logs()[0]
		var markers []string
		for offset := int64(4); offset < 7; offset++ {
			s, err := log.Read(offset, 1, log.LogEndOffset(), true)
			must(t, err)
			data, err := s.AppendTo(nil)
			s.Release()
			must(t, err)
			outcome, _, err := protocol.ParseControlBatch(data)
			must(t, err)
			markers = append(markers, fmt.Sprint(protocol.Batch(data).ProducerID(), outcome == protocol.ControlCommit))
		}
		if open, _ := log.FirstUnstableOffset(); open != abortedLater-1 || !slices.Equal(markers, []string{"2 false", "4 false", "1 true"}) {
			t.Errorf("the markers are %q, and a transaction is open from offset %d", markers, open)
		}
	})
}

func TestTheRecordsEndBeforeMarkersAndEmptyBatches(t *testing.T) {
	logs := openLogs(t, vfs.NewMem(), 1)
	// An r is a record and an m is a marker. An e is an empty batch, and an underscore skips a million offsets.
	for n, layout := range []string{"", "r", "m", "rm", "rrme_e", "r_rm", "rme_ee_e", "e_e", "rrrmmmmmmmrmmmmm", "rm_e_r"} {
		draft, err := logs.BeginDraft("/d", storage.DraftOptions{
			TopicPartition: storage.TopicPartition{Topic: "t", Partition: int32(n)}, ID: storage.TopicID{1}, SegmentBytes: 100, SegmentMs: 1 << 40,
		})
		must(t, err)
		var offset, want int64
		for _, kind := range layout {
			batch := protocol.Batch(emptyBatch(0, 0))
			switch kind {
			case '_':
				offset += skipMargin
				continue
			case 'r':
				batch, want = protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: 1}, []protocol.Record{{}}), offset+1
			case 'm':
				batch = protocol.AppendControlBatch(nil, protocol.ControlParams{ProducerID: 1})
			}
			batch.SetBaseOffset(offset)
			must(t, draft.Append(batch))
			offset++
		}
		must(t, draft.Finish(0, -1))
		if got, err := endOfRecords(logs.Log(storage.TopicPartition{Topic: "t", Partition: int32(n)})); got != want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", layout, got, err, want)
		}
	}
}

func TestARestoreGoesBackOnlyForAPartitionThatWasBeingWritten(t *testing.T) {
	for _, busy := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			l.produce(1, "x")
			l.point()
			if time.Sleep(idleTime); busy {
				l.produce(1, "y") // far less than a record in a second
			}
			l.point()
			complete := l.point()
			l.lead(1, metadata.NoLeader, 1)
			l.apply()
			l.produce(0, "a", "b")
			l.term.restarts = maxRestarts
			newest := l.point()
			want, other, line := newest, complete, "has no partition behind, but up to 2 fewer records; --point "
			if busy {
				want, other, line = complete, newest, "has up to 2 more records, but an older state of 1 partitions; --point "
			}
			chosen, err := Choose(t.Context(), l.bucket, Selection{})
			must(t, err)
			if lines := chosen.PassedOver(); chosen.Name != want.Name || len(lines) != 1 || !strings.Contains(lines[0], line+other.Name) {
				t.Errorf("busy: %t: a restore takes %s, and says %q", busy, chosen.Name, lines)
			}
			if chosen, err = Choose(t.Context(), l.bucket, Selection{Point: other.Name}); err != nil || chosen.Name != other.Name || len(chosen.PassedOver()) != 1 {
				t.Errorf("busy: %t: the name %s selects %v, %v", busy, other.Name, chosen, err)
			}
		})
	}
}

func TestTheGuardAgainstALivingClusterFollowsItsInterval(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		for range 2 {
			l.point()
			time.Sleep(time.Hour)
		}
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		must(t, err)
		for later, refused := range map[time.Duration]bool{0: true, 3 * time.Hour: false} {
			if _, _, err := chosen.Restoration(Continue, time.Now().Add(later)); (err != nil) != refused {
				t.Errorf("%v later: %v", later, err)
			}
		}
	})
}
