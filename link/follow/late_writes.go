package follow

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

const (
	// The source is checked for late writes every lateWritesEvery, for lateWritesFor after the cutover.
	lateWritesEvery = 10 * time.Second
	lateWritesFor   = 24 * time.Hour
	// maxLateWrites and maxLateWriteBytes end a search, after the batch that reaches them.
	maxLateWrites     = 1000
	maxLateWriteBytes = 8 << 20
	// lateWriteReadBytes is the size of one read. maxLateBatchBytes limits the uncompressed size of a batch.
	lateWriteReadBytes = 1 << 20
	maxLateBatchBytes  = 64 << 20
)

// lateBatch has committed records that the source got after the cutover offset.
type lateBatch struct {
	topic string
	id    metadata.PartitionID
	// next is the cutover offset after this batch, and after the markers that follow it.
	next    metadata.Cut
	params  protocol.BatchParams
	records []protocol.Record
	// blocked says that records of an undecided transaction precede it. It is not written, because the cutover offset would
	// pass them.
	blocked bool
}

// search is one look for strays.
type search struct {
	batches        []lateBatch
	records, bytes int
	problems       []Trouble
	// clean is up to where partitions have no strays. The search begins there, and moves it on.
	clean map[metadata.PartitionID]metadata.Cut
	// compared is where each partition was compared with the source since the source last failed to respond. The search adds to it.
	compared map[metadata.PartitionID]resumption
	// skipped are partitions that are not searched.
	skipped map[metadata.PartitionID]bool
	service *Service
}

func (s *search) full() bool { return s.records >= maxLateWrites || s.bytes >= maxLateWriteBytes }

func (s *search) addProblem(topic string, partition int32, format string, args ...any) {
	if len(s.problems) < maxProblems {
		s.problems = append(s.problems, Trouble{Topic: topic, Partition: partition, What: fmt.Sprintf(format, args...)})
	}
}

// run reads the source's partitions from their cuts on. The markers with which the source ends the
// transactions that were open at the switch are no strays.
func (s *search) run(ctx context.Context, from *source.Source, img *metadata.Image, chosen func(topic string) bool) error {
	view, err := from.Refresh(ctx)
	if err != nil {
		clear(s.compared)
		return fmt.Errorf("The source does not respond: %w", err)
	}
	ids := partitionsOf(view, func(topic string) bool { return !metadata.IsInternal(topic) && chosen(topic) })
	ids = slices.DeleteFunc(ids, func(id metadata.PartitionID) bool { return s.skipped[id] })
	s.noteHidden(ctx, from, img, view, chosen)
	written := from.WrittenEnds(ctx, ids) // first, so that a record which is committed meanwhile counts as committed
	ends, starts := from.Ends(ctx, ids), s.findStarts(ctx, from, img, view, ids)
	s.compareStarts(ctx, from, img, starts, ends)
	for _, id := range ids {
		name, end, at := view.ByID[id.Topic].Name, ends[id], starts[id].Offset
		if err = cmp.Or(end.Err, written[id].Err, starts[id].err); err == nil && end.Start > at {
			s.addProblem(name, id.Partition, "The source has deleted its offsets %d to %d, which came after the cutover.", at, end.Start-1)
			at = end.Start
		}
		if uncommitted := written[id].End - max(at, end.End); err == nil && uncommitted > 0 {
			s.addProblem(name, id.Partition, "The source has %d records that cannot be read yet. Try again when enough of its replicas are in sync.", uncommitted)
		}
		if err == nil && starts[id].mayBeLate {
			s.addProblem(name, id.Partition, "Its leader epoch at the source has gone back, and it is unknown where the two logs begin to differ. "+
				"The search may miss records, so keep the source.")
		}
		if err == nil && at < end.End {
			err = s.read(ctx, from, name, id, at, end)
		}
		if err != nil {
			s.addProblem(name, id.Partition, "It cannot be searched for strays: %v", err)
		}
	}
	return ctx.Err()
}

func cutoverOffsetAfter(id metadata.PartitionID, b protocol.Batch) metadata.Cut {
	return metadata.Cut{PartitionID: id, Offset: b.LastOffset() + 1, EpochsBelow: b.LeaderEpoch() + 1}
}

// noteHidden reports the topics that have switched, and that the source hides by now.
func (s *search) noteHidden(ctx context.Context, from *source.Source, img *metadata.Image, view *source.View, chosen func(topic string) bool) {
	var unseen []string
	for _, t := range img.Topics() {
		if t.Link != "" && !t.Internal && !t.Gone && view.Topics[t.Name] == nil && chosen(t.Name) {
			unseen = append(unseen, t.Name)
		}
	}
	if len(unseen) == 0 {
		return
	}
	hidden, err := from.Hidden(ctx, unseen)
	if err != nil {
		s.addProblem("", -1, "The source does not say which topics it hides: %v", err)
	}
	for _, name := range hidden {
		s.addProblem(name, -1, "It cannot be searched for strays: the link's user has lost READ on it.")
	}
}

// partitionSearch is the state of a search within one partition.
type partitionSearch struct {
	*search
	topic string
	id    metadata.PartitionID
	// earlier counts the batches of other partitions.
	earlier     int
	from        *source.Source
	sourceStart int64
	compacted   bool
	// gapEpoch is the leader epoch at the first offset that the source has compacted away, or nil.
	gapEpoch *int32
	// met has the producers of the batches so far that may be transactional.
	met   map[int64]bool
	split *splitTransactions
	// epochEnds are the ends of the source's leader epochs in this cluster's log, as far as they were asked for.
	epochEnds map[int32]replication.EpochEnd
	// dirty says that something was reported, and blocked that an undecided transaction was met.
	dirty, blocked bool
	// warned says that warnOfCompaction has reported the partition.
	warned bool
}

// read searches one partition. A transaction that was open at the switch stays open at the source until it times
// out, and hides all later records from read_committed. So the rest is read uncommitted.
func (s *search) read(ctx context.Context, from *source.Source, topic string, id metadata.PartitionID, at int64, there source.End) error {
	p := partitionSearch{search: s, topic: topic, id: id, earlier: len(s.batches), from: from, sourceStart: there.Start, met: map[int64]bool{}}
	p.compacted, p.epochEnds = s.service.isCompacted(id.Topic), map[int32]replication.EpochEnd{}
	for stable := true; at < there.End && !s.full(); {
		got, err := from.ReadTiered(ctx, id, at, lateWriteReadBytes, stable)
		if err != nil {
			return err
		}
		began, aborts := at, newAborts(got.Aborted)
		for b := range protocol.Batches(got.Bytes) {
			if s.full() {
				break
			}
			if aborted := aborts.cover(b); b.LastOffset() >= at {
				if p.compacted && p.gapEpoch == nil && (b.BaseOffset() > at || b.Count() == 0) && !storage.EndsGapOfRestore(b) {
					p.gapEpoch = new(b.LeaderEpoch())
				}
				if err := p.visit(ctx, b, aborted, stable); err != nil {
					return err
				}
				at = b.LastOffset() + 1
			}
		}
		switch {
		case at > began:
		case stable:
			stable = false
		default:
			return fmt.Errorf("the source returns no records for the offsets %d to %d", at, there.End-1)
		}
	}
	return p.checkGaps(ctx)
}

// visit takes the next batch. stable says that the source has told whether the batch was aborted.
func (p *partitionSearch) visit(ctx context.Context, b protocol.Batch, aborted, stable bool) error {
	mayLackFlag := p.compacted && !b.IsTransactional() && b.ProducerID() >= 0 // gregor's cleaner clears the flag of committed batches
	if (b.IsTransactional() || mayLackFlag) && b.Count() > 0 && !p.met[b.ProducerID()] && !p.blocked {
		p.met[b.ProducerID()] = true
		if mayLackFlag || b.IsControl() && !isAbort(b) || !b.IsControl() && stable && !aborted {
			if err := p.joinSplit(ctx, b); err != nil {
				return err
			}
		}
	}
	switch {
	case b.Count() == 0 || b.IsControl():
	case b.IsTransactional() && !stable:
		if !p.blocked {
			p.addProblem(p.topic, p.id.Partition, "A transaction is open at the source, so it is unknown whether the transactional records from offset %d on are strays. "+
				"No strays are written from that offset on. Try again when the transaction has ended.", b.BaseOffset())
		}
		p.dirty, p.blocked = true, true
	case !aborted:
		if err := p.take(p.topic, p.id, b); err != nil {
			return err
		}
		p.dirty, p.batches[len(p.batches)-1].blocked = true, p.blocked
	}
	if next := cutoverOffsetAfter(p.id, b); !p.dirty {
		p.clean[p.id] = next
	} else if !p.blocked && len(p.batches) > p.earlier {
		p.batches[len(p.batches)-1].next = next
	}
	return nil
}

func (s *search) take(topic string, id metadata.PartitionID, b protocol.Batch) error {
	if !b.ValidCRC() {
		return fmt.Errorf("the batch at offset %d is corrupt", b.BaseOffset())
	}
	batch := lateBatch{topic: topic, id: id, next: cutoverOffsetAfter(id, b), params: protocol.BatchParams{BaseOffset: b.BaseOffset(), BaseTimestamp: b.BaseTimestamp(), Codec: b.Codec()}}
	r := b.Records(maxLateBatchBytes)
	for record := range r.All {
		if b.LogAppendTime() {
			record.TimestampDelta = b.MaxTimestamp() - b.BaseTimestamp()
		}
		record.Headers = slices.Clone(record.Headers) // the reader uses its slice again
		batch.records = append(batch.records, record)
	}
	if r.Err() != nil {
		return r.Err()
	}
	s.batches, s.records, s.bytes = append(s.batches, batch), s.records+len(batch.records), s.bytes+r.Size()
	return nil
}

// aborts follows the aborted transactions through the batches of one answer, as a consumer does.
type aborts struct {
	coming []source.Aborted
	open   map[int64]bool
}

func newAborts(list []source.Aborted) *aborts {
	slices.SortFunc(list, func(a, b source.Aborted) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	return &aborts{coming: list, open: map[int64]bool{}}
}

// cover says whether the next batch belongs to an aborted transaction.
func (a *aborts) cover(b protocol.Batch) bool {
	for ; len(a.coming) > 0 && a.coming[0].FirstOffset <= b.LastOffset(); a.coming = a.coming[1:] {
		a.open[a.coming[0].ProducerID] = true
	}
	aborted := b.IsTransactional() && a.open[b.ProducerID()]
	if b.IsControl() && isAbort(b) {
		delete(a.open, b.ProducerID())
	}
	return aborted
}

func isAbort(b protocol.Batch) bool {
	kind, _, err := protocol.ParseControlBatch(b)
	return err == nil && kind == protocol.ControlAbort
}

// watchLateWrites counts the late writes once, and waits until the next count is due. A source that does not respond is no
// error, because every source is shut down one day. The count is then marked as unknown.
func (d *linkCoordinator) watchLateWrites(ctx context.Context, link *metadata.Link) {
	f := d.found
	if len(f.Parts) > 0 || !f.Looked { // what was found before the switch is over
		f = Findings{Looked: true, StraysUnknown: notSearchedYet}
		d.publish(f)
	}
	if link.Paused || d.o.Now().Sub(time.UnixMilli(link.Switch.OwnMs)) > lateWritesFor {
		f.StraysUnknown = fmt.Sprintf("The source is not watched while the link is paused, or later than a day after the cutover. Run `gregor follow strays %s`.", link.Name)
		d.publish(f)
		clear(d.compared)
		<-ctx.Done()
		return
	}
	s := &search{clean: d.clean, compared: d.compared, service: d.Service}
	switch err := s.run(ctx, d.source, d.o.Cluster.Image(), d.follows); {
	case ctx.Err() != nil:
		return
	case err != nil:
		f.StraysUnknown = err.Error()
	default:
		if f = (Findings{Looked: true, Strays: s.records, MoreStrays: s.full(), Troubles: s.problems}); s.records > 0 {
			f.addProblem("", "The source has got records after the cutover. See `gregor follow strays %s`.", link.Name)
		}
	}
	d.publish(f)
	_ = backoff.Sleep(ctx, lateWritesEvery)
}

// Strays shows the records that the source got after the switch, or writes them here. If that is
// interrupted, the next call may write some of them once more.
func (s *Service) Strays(ctx context.Context, name string, r StraysRequest) (*Strays, error) {
	asked, err := metadata.WholeNames(cmp.Or(r.Topics, ".*"))
	if err != nil {
		return nil, reject(kerr.InvalidRequest, "--topics is not a valid regular expression: %v", err)
	}
	if r.Write {
		s.writing.Lock()
		defer s.writing.Unlock()
	}
	img, link, err := s.named(ctx, name)
	if err != nil {
		return nil, err
	}
	if link.State != metadata.LinkOwn {
		return nil, reject(kerr.PolicyViolation, "There are no strays before the cutover.")
	}
	if r.Write {
		defer s.endWriting(ctx, link.ID) // also if the outcome of the beginning is not known
		if img, err = s.beginWriting(ctx, link.ID); err != nil {
			return nil, err
		}
	}
	from, err := s.connect(link)
	if err != nil {
		return nil, err
	}
	defer from.Close()
	follows, _ := link.Matcher() // it was checked before the link was stored
	rejected, forbidden, blocked := map[string]bool{}, map[string]bool{}, map[metadata.PartitionID]bool{}
	chosen := func(topic string) bool {
		if !follows(topic) || !asked.MatchString(topic) || rejected[topic] {
			return false
		}
		if r.Allowed != nil && !r.Allowed(topic) {
			forbidden[topic] = true
		}
		return !forbidden[topic]
	}
	out, compared := &Strays{Records: []Stray{}}, map[metadata.PartitionID]resumption{}
	for more := true; more; {
		found := &search{clean: map[metadata.PartitionID]metadata.Cut{}, compared: compared, skipped: blocked, service: s}
		if err := found.run(ctx, from, img, chosen); err != nil {
			return nil, err
		}
		out.show(found)
		s.protectState(ctx, img, r, found, out, rejected)
		if r.Write {
			if img, err = s.writeLateWrites(ctx, img, found, out, rejected); err != nil {
				return nil, err
			}
		}
		more = r.Write && found.full()
	}
	if len(forbidden) > 0 {
		out.Troubles = append(out.Troubles, Trouble{Partition: -1, What: fmt.Sprintf(
			"Topics that were not searched because you lack READ on them, or WRITE for --write: %d. Get the permission, or leave them out with --topics.", len(forbidden))})
	}
	return out, nil
}

// protectState refuses the topics in which a late record replaces a newer value. The schema registry's topic is
// never written, because a stray can give a schema id a new meaning. A compacted topic is written if the request names it.
// So is a topic that has another id here and may have the same records, because no cut says which those are.
func (s *Service) protectState(ctx context.Context, img *metadata.Image, r StraysRequest, found *search, out *Strays, rejected map[string]bool) {
	seen := map[metadata.PartitionID]bool{}
	for _, b := range found.batches {
		if seen[b.id] || rejected[b.topic] {
			continue
		}
		seen[b.id] = true
		var why string
		switch t := img.Topic(b.topic); {
		case b.topic == s.o.SchemasTopic:
			why, rejected[b.topic] = "Its strays are never written, because they could give a schema id another meaning. Import these schemas with their ids: see docs/follow.md.", true
		case t != nil && t.Link != "" && t.ID != b.id.Topic:
			why = "It was undeleted or created again at the source, so all of its records count as strays, including any that this cluster has."
		case img.HasPartition(b.topic, b.id.Partition) && t.ID != b.id.Topic && img.Cut(b.id) == 0 && !s.isUnwritten(ctx, img, t, b.id.Partition):
			why = "It was undeleted or created here and may have records. All of the source's records count as strays, including any that this cluster has."
		case t != nil && s.o.Config.Topic(t.Configs).Compact:
			why = "It is compacted, so a stray that is written replaces a newer value with the same key."
		default:
			continue
		}
		if r.Topics == "" && !rejected[b.topic] {
			why, rejected[b.topic] = why+" Its strays are written only if --topics names it.", true
		}
		if t := (Trouble{Topic: b.topic, Partition: -1, What: why}); r.Write && rejected[b.topic] {
			out.Troubles = append(out.Troubles, t)
		} else if !slices.Contains(out.Warnings, t.String()) {
			out.Warnings = append(out.Warnings, t.String())
		}
	}
}

// isUnwritten says whether a partition is known never to have had a record: its current leader epoch then ends at offset 0.
func (s *Service) isUnwritten(ctx context.Context, img *metadata.Image, t *metadata.Topic, partition int32) bool {
	leader, epoch := t.LeaderOf(partition)
	a, err := s.ask(ctx, leader, Question{Revision: img.ChangedAt(), Split: &splitRequest{metadata.PartitionID{Topic: t.ID, Partition: partition}, epoch}})
	return err == nil && a.Split != nil && a.Split.Cutover == 0
}

// show adds the troubles of a search, and its records if it was the first.
func (out *Strays) show(found *search) {
	for _, t := range found.problems {
		if len(out.Troubles) < maxProblems && !slices.Contains(out.Troubles, t) {
			out.Troubles = append(out.Troubles, t)
		}
	}
	if out.More {
		return
	}
	out.More = found.full()
	for _, b := range found.batches {
		for _, r := range b.records[:min(len(b.records), maxLateWrites-len(out.Records))] {
			out.Records = append(out.Records, Stray{
				Topic: b.topic, Partition: b.id.Partition, Offset: b.params.BaseOffset + int64(r.OffsetDelta),
				TimestampMs: b.params.BaseTimestamp + r.TimestampDelta, Key: r.Key, Value: r.Value,
			})
		}
	}
}

// StrayWrite is a batch for a partition's leader.
type StrayWrite struct {
	Topic     string
	Partition int32
	Batch     []byte
}

// writeLateWrites appends the batches that a search has found, and moves the cutover offsets past them. A topic that rejects
// a batch is noted, and gets no further batches. It returns the image that has the new cutover offsets.
func (s *Service) writeLateWrites(ctx context.Context, img *metadata.Image, found *search, out *Strays, rejected map[string]bool) (*metadata.Image, error) {
	cutoverOffsets := img.Cuts()
	for _, b := range found.batches {
		if b.blocked {
			found.skipped[b.id] = true
		}
		if rejected[b.topic] || b.blocked {
			continue
		}
		if ctx.Err() != nil {
			break
		}
		// A batch is not given up on its way, because the cut would stay before records that are written.
		if err := s.sendLateWrites(context.WithoutCancel(ctx), img, b); err != nil {
			rejected[b.topic] = true
			out.Troubles = append(out.Troubles, Trouble{Topic: b.topic, Partition: b.id.Partition, What: "Its strays are not written: " + err.Error()})
			continue
		}
		cutoverOffsets, out.Written = append(cutoverOffsets, b.next), out.Written+len(b.records)
	}
	now, err := s.amend(ctx, img.Link().ID, cutoverOffsets, func(_ *metadata.Image, l *metadata.Link) error {
		if l.StrayWriter != img.Link().StrayWriter {
			return reject(kerr.PolicyViolation, "Another broker has taken over.")
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("%d strays are written, and some of them still count as strays: %w", out.Written, err)
	}
	return now, ctx.Err()
}

// sendLateWrites writes the records as a new batch without a producer id, because their producer may have continued here
// with the same sequence numbers.
func (s *Service) sendLateWrites(ctx context.Context, img *metadata.Image, b lateBatch) error {
	leader, _ := img.Topic(b.topic).LeaderOf(b.id.Partition)
	switch {
	case !img.HasPartition(b.topic, b.id.Partition):
		return reject(nil, "make that partition here first")
	case leader == metadata.NoLeader:
		return kerr.LeaderNotAvailable
	}
	records := slices.Clone(b.records)
	for i := range records {
		records[i].OffsetDelta = int32(i)
	}
	b.params.BaseOffset = 0
	_, err := s.ask(ctx, leader, Question{Revision: img.ChangedAt(), Write: &StrayWrite{b.topic, b.id.Partition, protocol.AppendBatch(nil, b.params, records)}})
	return err
}

func (s *Service) appendLateWrites(ctx context.Context, w *StrayWrite) error {
	const acksAll, newestProduce = -1, 13
	p, err := s.o.Partitions.Partition(w.Topic, w.Partition)
	if err != nil {
		return err
	}
	appended, err := p.Append(w.Batch, replication.AppendOptions{Acks: acksAll, Version: newestProduce, Origin: storage.Client, Now: s.o.Now()})
	if err != nil {
		return err
	}
	var wait replication.ProduceWait
	part := wait.Add(p, appended.LastOffset+1)
	wait.Wait(ctx, askTimeout)
	return wait.Err(part)
}
