package main

import (
	"slices"
	"time"

	"github.com/gregor-broker/gregor/sim/internal/world"
)

// A permitted loss stops most clients, because what they know may be wrong. A survivor is a producer that goes on with its producer
// id, its epoch, its sequence numbers and its open transaction, as the producer of a real application does. A loss may cost a
// survivor a transaction or an epoch. The readers that come afterwards judge what it has written.

// lossHistory says when the permitted losses were.
type lossHistory struct {
	survivors []*survivor
	// lostAt is the time of the last loss of any partition, and coordinatorLostAt that of __transaction_state.
	lostAt, coordinatorLostAt time.Time
}

type survivor struct {
	*producer
	// topic is nil for a transactor, which writes to the topics that there are.
	topic *topic
}

// maySurvive makes half of the producers survivors, in seeds that can lose records.
func (s *simulation) maySurvive(p *producer, writesTo *topic) {
	if s.Disasters && (writesTo == nil || writesTo.outlastsLoss()) && oneIn(2) {
		s.tracef("%s goes on across losses", p)
		p.survives, s.survivors = true, append(s.survivors, &survivor{p, writesTo})
	}
}

// patientTimeout is the transaction.timeout.ms of a survivor whose transactions can outlast a disaster. Such a survivor abandons no
// transaction, because readers would have to wait that long.
const patientTimeout = 2 * time.Minute

func (t *transactor) isPatient() bool { return t.patience == patientTimeout }

// awaitDisaster keeps a transaction open until a disaster begins, so that a replica which goes down then lacks only the marker.
func (t *transactor) awaitDisaster() {
	if awaitUpTo(t.s.Focus.calm, func() bool { return !t.s.calm || t.s.settling }); t.s.disaster != nil {
		world.Sleep(time.Second)
	}
}

// spanLoss keeps a transaction open until records are lost. With version 1 it has added all partitions and written nothing, so its
// markers end whatever a partition has left open of an earlier transaction, unless the brokers notice that.
func (t *transactor) spanLoss() error {
	for _, to := range t.targets() {
		if err := retry(func() error { return t.addPartition(to) }, t.fenced()...); err != nil {
			return err
		}
	}
	if t.v2 {
		if err := t.writeAtOnce(); err != nil {
			return err
		}
	}
	awaitUpTo(patientTimeout, func() bool { return t.s.disaster == nil || t.s.disaster.lost })
	if oneIn(2) {
		return t.writeSomewhere()
	}
	return nil
}

func (s *simulation) hasSurvivor(name string) bool {
	return slices.ContainsFunc(s.survivors, func(v *survivor) bool { return v.name == name })
}

// dismissSurvivors is for the survivors whose topics are no longer judged. It comes after dismissClients.
func (s *simulation) dismissSurvivors(which func(*survivor) bool) {
	for _, v := range s.survivors {
		v.survives = v.survives && !which(v)
	}
	s.survivors = slices.DeleteFunc(s.survivors, func(v *survivor) bool { return !v.survives })
	s.working = slices.DeleteFunc(s.working, (*client).isReplaced)
}

func everySurvivor(*survivor) bool { return true }

// amidLosses is true from a disaster's first loss until the disaster's end.
func (s *simulation) amidLosses() bool { return s.disaster != nil && s.disaster.lost }

// outlived tells whether a loss may have taken what the brokers knew of the producer's present epoch.
func (p *producer) outlived(lostAt time.Time) bool {
	return !lostAt.IsZero() && !lostAt.Before(p.soundSince)
}

// outlivedLossIn is outlived for the losses of some partitions.
func (p *producer) outlivedLossIn(partitions []*partition) bool {
	return slices.ContainsFunc(partitions, func(to *partition) bool { return p.outlived(to.lostAt) })
}
