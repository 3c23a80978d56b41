package fetching

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/replication"
)

// poll collects the answer into f.
func (s *session) poll(f *Call) error {
	if !s.incremental {
		return s.pollAll(f)
	}
	defer s.release() // claim locked it
	if s.leftRecords {
		f.minBytes = 1
	}
	if err := s.pollChanged(f); err != nil {
		return err
	}
	f.resp.SessionID, s.leftRecords = s.id, f.leavesRecords()
	return nil
}

// pollAll answers for every partition: the request has no session or makes one.
// Nobody else knows of s.
func (s *session) pollAll(f *Call) error {
	s.readAll(f)
	if f.maxWait > 0 && !f.enough() && f.mayWait() {
		s.watchAll(f)
		f.startTimer()
		for more := true; more; {
			s.watcher.Look() // at all of them: none is taken from its ready list
			s.readAll(f)
			if f.enough() {
				break
			}
			need := f.beforeWait()
			f.from.Pause()
			more = s.watcher.Wait(f.from.Draining, need, f.timer.C)
			f.from.Resume()
			if !more {
				s.readAll(f) // what came without being enough
			}
		}
		f.timer.Stop()
	}
	withheld := f.withheld()
	if withheld {
		f.empty()
	}
	if withheld || s.entries == nil || !f.engine.sessions.insert(s) {
		s.unwatch()
		s.all = s.all[:0]
		return nil
	}
	s.watchAll(f)
	s.mu.Lock()
	defer s.release()
	s.all = nil
	s.requeue(f, true)
	for i := range f.resp.results {
		f.resp.results[i].told()
	}
	s.incremental, s.leftRecords = true, f.leavesRecords()
	f.resp.SessionID = s.id
	return nil
}

func (s *session) readAll(f *Call) {
	defer f.wakeups.Flush()
	f.begin()
	for _, e := range s.all {
		f.read(e, false)
	}
}

// watchAll links a watch for every partition that is known. All are ready then.
func (s *session) watchAll(f *Call) {
	if s.watcher == nil {
		s.watcher = replication.NewWatcher()
	}
	s.bound = f.bound()
	for _, e := range s.all {
		switch {
		case e.part != nil && e.watch == nil:
			e.watch = s.watcher.Watch(e.part, s.bound, e)
		case e.part == nil && !e.lost && s.entries != nil:
			e.lost = true
			s.lost = append(s.lost, e)
		}
	}
}

// pollChanged fills the response with the partitions that have changed. The caller holds mu, which is released during the
// wait.
func (s *session) pollChanged(f *Call) error {
	mine := s.epoch
	clock := false
	for last := false; ; {
		s.readReady(f)
		if last || f.maxWait <= 0 || f.enough() {
			break
		}
		s.requeue(f, false)
		if !clock {
			clock = true
			f.startTimer()
		}
		need := f.beforeWait()
		s.waiting = f.timer
		s.mu.Unlock()
		f.from.Pause()
		last = !s.watcher.Wait(f.from.Draining, need, f.timer.C)
		f.from.Resume()
		s.mu.Lock()
		s.waiting = nil
		if s.epoch != mine || s.closed {
			f.timer.Stop()
			return kerr.InvalidFetchSessionEpoch
		}
	}
	if clock {
		f.timer.Stop()
	}
	withheld := f.withheld()
	s.requeue(f, !withheld)
	if withheld {
		f.empty()
		return nil
	}
	for i := range f.resp.results {
		f.resp.results[i].told()
	}
	return nil
}

// readReady reads the lost and the ready partitions until the answer is full.
func (s *session) readReady(f *Call) {
	defer f.wakeups.Flush()
	f.begin()
	f.ready = f.ready[:0]
	lost := s.lost
	s.lost = s.lost[:0]
	for _, e := range lost {
		s.link(f, e.asFound())
		if e.lost {
			f.read(e, true)
		}
	}
	clear(lost[len(s.lost):])
	f.known = f.known || len(s.entries) > len(s.lost)
	s.watcher.Look()
	for !f.full {
		w := s.watcher.Next()
		if w == nil {
			return
		}
		s.readWatched(f, w)
	}
	if f.resp.replica {
		s.readMoved(f)
	}
}

// readWatched reads the partition of a watch that Next returned.
func (s *session) readWatched(f *Call, w *replication.Watch) {
	e := w.Owner.(*entry)
	hasMore := f.read(e, true) || e.stoodBack
	if e.watch == nil && e.part != nil {
		s.link(f, e) // created anew, perhaps without anything to tell of
	}
	if hasMore && e.watch != nil {
		f.ready = append(f.ready, e.watch) // a new watch takes the place of w
	}
}

// asFound is e, not lost, so that link decides anew.
func (e *entry) asFound() *entry {
	e.lost = false
	return e
}

// readMoved notes what a follower told of partitions that the answer did not come
// to: the high watermark waits for it.
func (s *session) readMoved(f *Call) {
	for i := range f.req.Topics {
		t := &f.req.Topics[i]
		for j := range t.Partitions {
			e := s.entries[Partition{t.Topic, t.TopicID, t.Partitions[j].Partition}]
			if e == nil || !e.told {
				continue
			}
			if e.watch != nil && e.part.Gone() != nil {
				continue // the watch is ready; a read would replace it, and the entry would lose its place in the queue
			}
			f.read(e, true)
			if e.watch == nil && e.part != nil {
				s.link(f, e)
			}
		}
	}
}

// requeue makes ready again what may have more. If the answer leaves, those that were
// served come behind all others, as the client may not move on; those that had no room
// come before them. If it does not leave, nobody had his turn.
func (s *session) requeue(f *Call, leaves bool) {
	first := f.ready[:0]
	for _, w := range f.ready {
		if e := w.Owner.(*entry); e.watch == w && (!leaves || e.stoodBack) {
			first = append(first, w)
		}
	}
	for i := range f.resp.results {
		switch e := f.resp.results[i].e; {
		case e.watch == nil && !e.lost:
			s.link(f, e)
		case e.watch != nil && leaves && !e.stoodBack:
			s.watcher.PutLast(e.watch)
		}
	}
	s.watcher.PutFirst(first)
}
