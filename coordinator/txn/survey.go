package txn

import (
	"time"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// Tombstones of these two transactional ids tell a shard's next leader whether it has to repeat a survey,
// although its own election was clean. To Kafka and to older releases they mean nothing.
const (
	surveyDueID  = "__gregor_survey_due"
	surveyDoneID = "__gregor_survey_done"
)

// Recover tells a new shard that its log may have lost its end. Once loaded, the shard asks for a [Survey]. Until
// [Shard.Release] it serves no producer and sends no marker, which might end a later transaction. For later shards of the
// partition to avoid the lost epochs too, call [Shard.SetEpochs] on each.
func (s *Shard) Recover() { s.recovering = true }

// ResumeRecovery tells a new shard that an earlier leader had to recover, and that the log has no record since that leader's
// election. A leader with a small ISR cannot write surveyDueID, for example.
func (s *Shard) ResumeRecovery() { s.resumesRecovery = true }

// Survey is the effect of a shard that recovers: all partitions are to be compared with it.
type Survey struct {
	// Shard only identifies the shard for Release.
	Shard *Shard
	// Repeated says that the shard already serves new producers, and asks again until a survey is complete.
	Repeated bool
	// Unreached tells Release that the survey has missed a partition that has a leader. In a request it says that markers wait for that reason.
	Unreached bool
}

// replaySurvey takes the id of a tombstone.
func (s *Shard) replaySurvey(id string) {
	if id == surveyDueID || id == surveyDoneID {
		s.surveyDue = id == surveyDueID
	}
}

func (s *Shard) noteSurveyDue(st *step) {
	st.Records, s.surveyDueAt = append(st.Records, runtime.Record{Key: recordKey(surveyDueID)}), st.now
}

// askForSurvey does so if one is needed, and tells whether the shard has to wait for it.
func (s *Shard) askForSurvey(st *step) (waits bool) {
	// A shard without producers may never write a record, and must not cause a survey at each election.
	if resumes := s.resumesRecovery && len(s.which(s.predatesRecovery)) > 0; !s.recovering && !s.surveyDue && !resumes {
		return false
	}
	s.assumeRecoveryEpoch()
	// A shard that has lost all its producers cannot do harm, but their transactions have to end.
	s.recovering = len(s.ids) > 0
	if s.recovering && !s.surveyDue {
		if s.writable() != nil {
			s.setTimer(st, timerHeld, heldFor)
			return true
		}
		s.noteSurveyDue(st)
	}
	for _, tx := range s.ids {
		tx.suspect = tx.unfinished()
	}
	st.Effects = append(st.Effects, Survey{Shard: s})
	return s.recovering
}

const (
	// surveyPause is the time between an incomplete survey and the next one.
	surveyPause = time.Second
	// surveyDueInterval is how often the tombstone of surveyDueID is renewed, because compaction removes old tombstones.
	surveyDueInterval = time.Minute
)

// isAmbiguous tells whether a transaction's markers could end a later transaction that the log has lost. A partition without a
// leader is safe from that, because its next leader admits no marker before an inquiry.
func isAmbiguous(tx *transaction) bool { return tx.ending() && tx.suspect && tx.version < V2 }

// Release ends the wait for a survey. complete says that all partitions were compared.
func (s *Shard) Release(now time.Time, t runtime.Ticket, asked Survey, complete bool) runtime.Result {
	st := &step{now: now}
	st.reply(t, nil)
	if asked.Shard != s {
		return st.Result
	}
	if s.recovering {
		s.recovering, s.unsurveyedSince = false, now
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
		s.unsurveyedSince = time.Time{}
		for _, tx := range s.ids {
			tx.suspect = false // or each inquiry would read the partitions again
		}
		s.continueSurvey(st)
	} else if !s.unsurveyedSince.IsZero() {
		s.setTimer(st, timerSurvey, surveyPause)
	}
	return st.Result
}

// continueSurvey repeats an incomplete survey, or notes a complete one in the log.
func (s *Shard) continueSurvey(st *step) {
	switch {
	case !s.unsurveyedSince.IsZero():
		if st.now.Sub(s.surveyDueAt) >= surveyDueInterval && s.writable() == nil {
			s.noteSurveyDue(st)
		}
		st.Effects = append(st.Effects, Survey{Shard: s, Repeated: true, Unreached: len(s.withheld) > 0})
	case !s.surveyDue:
	case s.writable() != nil:
		s.setTimer(st, timerSurvey, surveyPause)
	default:
		st.Records = append(st.Records, runtime.Record{Key: recordKey(surveyDoneID)})
	}
}
