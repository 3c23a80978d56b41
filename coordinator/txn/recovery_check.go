package txn

import (
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// Tombstones of these two transactional ids tell a shard's next leader whether it has to repeat a recovery check,
// although its own election was clean. To Kafka and to older releases they mean nothing.
const (
	recoveryCheckDueID  = "__gregor_survey_due"
	recoveryCheckDoneID = "__gregor_survey_done"
)

// Recover tells a new shard that its log may have lost its end. Once loaded, the shard asks for a [Survey]. Until
// [Shard.Release] it serves no producer and sends no marker, which might end a later transaction. For later shards of the
// partition to avoid the lost epochs too, call [Shard.SetEpochs] on each.
func (s *Shard) Recover() { s.recovering = true }

// ResumeRecovery tells a new shard that an earlier leader had to recover, and that the log has no record since that leader's
// election. A leader with a small ISR cannot write recoveryCheckDueID, for example.
func (s *Shard) ResumeRecovery() { s.resumesRecovery = true }

// Survey requests a recovery check, which compares all partitions with the shard. It is the effect of a shard that recovers.
type Survey struct {
	// Shard only identifies the shard for Release.
	Shard *Shard
	// Repeated says that the shard already serves new producers, and asks again until a recovery check is complete.
	Repeated bool
	// Unreached tells Release that the recovery check has missed a partition that has a leader. In a request it says that
	// markers wait for that reason.
	Unreached bool
}

// replayRecoveryCheck replays a tombstone with the given transactional id.
func (s *Shard) replayRecoveryCheck(id string) {
	if id == recoveryCheckDueID || id == recoveryCheckDoneID {
		s.recoveryCheckDue = id == recoveryCheckDueID
	}
}

func (s *Shard) noteRecoveryCheckDue(st *step) {
	st.Records, s.recoveryCheckDueAt = append(st.Records, runtime.Record{Key: recordKey(recoveryCheckDueID)}), st.now
}

// requestRecoveryCheck requests a recovery check if one is needed, and reports whether the shard has to wait for it.
func (s *Shard) requestRecoveryCheck(st *step) (waits bool) {
	// A shard without producers may never write a record, and must not cause a recovery check at each election.
	if resumes := s.resumesRecovery && len(s.which(s.predatesRecovery)) > 0; !s.recovering && !s.recoveryCheckDue && !resumes {
		return false
	}
	s.assumeRecoveryEpoch()
	// A shard that has lost all its producers cannot do harm, but their transactions have to end.
	s.recovering = len(s.ids) > 0
	if s.recovering && !s.recoveryCheckDue {
		if s.writable() != nil {
			s.setTimer(st, timerHeld, heldFor)
			return true
		}
		s.noteRecoveryCheckDue(st)
	}
	for _, tx := range s.ids {
		tx.suspect = tx.unfinished()
	}
	st.Effects = append(st.Effects, Survey{Shard: s})
	return s.recovering
}

const (
	// recoveryCheckPause is the time between an incomplete recovery check and the next check.
	recoveryCheckPause = time.Second
	// recoveryCheckDueInterval is how often the tombstone of recoveryCheckDueID is renewed, because compaction removes old tombstones.
	recoveryCheckDueInterval = time.Minute
)

// isAmbiguous tells whether a transaction's markers could end a later transaction that the log has lost. A partition without a
// leader is safe from that, because its next leader admits no marker before an inquiry.
func isAmbiguous(tx *transaction) bool { return tx.ending() && tx.suspect && tx.version < V2 }

// Release ends the wait for a recovery check. complete says that all partitions were compared.
func (s *Shard) Release(now time.Time, t runtime.Ticket, asked Survey, complete bool) runtime.Result {
	st := &step{now: now}
	st.reply(t, nil)
	if asked.Shard != s {
		return st.Result
	}
	if s.recovering {
		s.recovering, s.uncheckedSince = false, now
		s.withheld = s.which(isAmbiguous)
		s.begin(st)
		if !complete {
			s.restartTimeouts(now)
		}
	}
	if !asked.Unreached {
		for _, id := range s.withheld {
			if tx := s.ids[id]; tx != nil && isAmbiguous(tx) {
				s.sendMarkers(st, tx)
			}
		}
		s.withheld = nil
	}
	if complete {
		s.uncheckedSince = time.Time{}
		for _, tx := range s.ids {
			tx.suspect = false // or each inquiry would read the partitions again
		}
		s.continueRecoveryCheck(st)
	} else if !s.uncheckedSince.IsZero() {
		s.setTimer(st, timerRecoveryCheck, recoveryCheckPause)
	}
	return st.Result
}

// continueRecoveryCheck repeats an incomplete recovery check, or records a complete check in the log.
func (s *Shard) continueRecoveryCheck(st *step) {
	switch {
	case !s.uncheckedSince.IsZero():
		if st.now.Sub(s.recoveryCheckDueAt) >= recoveryCheckDueInterval && s.writable() == nil {
			s.noteRecoveryCheckDue(st)
		}
		st.Effects = append(st.Effects, Survey{Shard: s, Repeated: true, Unreached: len(s.withheld) > 0})
	case !s.recoveryCheckDue:
	case s.writable() != nil:
		s.setTimer(st, timerRecoveryCheck, recoveryCheckPause)
	default:
		st.Records = append(st.Records, runtime.Record{Key: recordKey(recoveryCheckDoneID)})
	}
}
