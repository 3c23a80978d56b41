package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/sim/internal/world"
)

const linkName = "old"

// linkPlan is how a second cluster follows the first, and how it takes over.
type linkPlan struct {
	Groups  metadata.LinkGroups
	Deletes bool
	Rate    int64
	// SourceDies has the switch made with --now. Straggler leaves a writer at the source when all others are cut off.
	SourceDies, Straggler bool
	// Forward has some producers write through the follower.
	Forward bool
}

func drawLink() *linkPlan {
	l := &linkPlan{
		Groups:  pick(metadata.GroupsByLog, metadata.GroupsByLog, metadata.GroupsByOffsets),
		Deletes: oneIn(2), Rate: pick[int64](0, 0, 20_000), SourceDies: oneIn(4),
	}
	l.Straggler = !l.SourceDies && oneIn(3)
	l.Forward = oneIn(2)
	if l.Forward && oneIn(2) { // the default of --forward
		l.Groups = metadata.GroupsByOffsets
	}
	return l
}

func (l *linkPlan) String() string {
	if l == nil {
		return "none"
	}
	return fmt.Sprintf("%+v", *l)
}

// migration is a source and its follower.
type migration struct {
	s                *simulation
	source, follower *cluster
	side             *sideTopic
	// lostUnsynced says that all nodes of the follower have lost power and their unsynced records, and have not recovered yet.
	lostUnsynced bool
}

// migrate has a second cluster follow the first for some episodes, and then take over.
func (s *simulation) migrate(length time.Duration) {
	m := &migration{s: s, source: s.cluster, follower: s.formCluster("follower")}
	m.side = newSideTopic(m)
	if oneIn(2) {
		s.episode() // the link then finds logs that were compacted and trimmed, and epochs above 0
	}
	s.eventually(m.addLink)
	s.migration = m
	m.side.startReaders()
	if s.Link.Forward {
		m.startMovedProducers()
	}
	s.startConsumer(m.follower.newClient("shadow-consumer"))
	s.doChores(slices.DeleteFunc(slices.Clone(chores), func(ch chore) bool { return !ch.local }), func(name string) *client {
		return m.follower.newClient("follower-" + name)
	})
	for until := length / pick[time.Duration](2, 5); ; {
		m.mayMoveGroup()
		s.episode()
		if oneIn(3) {
			m.switchTooEarly()
		}
		if time.Since(s.began) > until {
			break
		}
	}
	if s.Link.Forward {
		m.side.strikeForwardedBatches()
	}
	m.mayMoveGroup()
	if s.Link.SourceDies {
		m.loseSource()
	} else {
		m.moveClients()
	}
}

func (m *migration) addLink() error {
	plan := m.s.Link
	request := follow.AddRequest{Name: linkName, Groups: plan.Groups, Deletes: plan.Deletes, Rate: plan.Rate}
	if plan.Forward {
		request.Forward, request.AcceptedRisks = true, forwardingRisks
	}
	for _, b := range shuffled(m.source.brokers())[:2] { // one of them may be lost
		request.Servers = append(request.Servers, b.address())
	}
	_, err := command(m, func(ctx context.Context, f *follow.Service) (*follow.Survey, error) { return f.Add(ctx, request) })
	if m.link() != nil {
		return nil
	}
	return errors.Join(errors.New("there is no link"), err)
}

func (m *migration) link() *metadata.Link { return m.follower.image().Link() }

var errNoAnswer = errors.New("the broker went down")

// command gives a command of `gregor follow` to any broker of the follower. One that stays up has to answer.
func command[R any](m *migration, run func(context.Context, *follow.Service) (R, error)) (R, error) {
	var result, none R
	at := pick(m.follower.brokers()...)
	if !at.serves() {
		return none, errNoAnswer
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	asked, done := at.life, make(chan error, 1)
	go func() {
		var err error
		result, err = run(ctx, asked.node.(*node.Node).Follow())
		done <- err
	}()
	for began := time.Now(); at.life == asked; {
		select {
		case err := <-done:
			return result, err
		case <-time.After(time.Second):
		}
		if time.Since(began) > longestPatience+recoveryBound {
			m.s.failf("P16 recovery: %v does not answer a command; the link is %+v", at, m.link())
		}
	}
	return none, errNoAnswer
}

// status is what the link says of itself. It explains a finding.
func (m *migration) status() string {
	status, err := command(m, func(ctx context.Context, f *follow.Service) (*follow.Status, error) { return f.Status(ctx) })
	if err != nil || status == nil {
		return fmt.Sprint("no status: ", err)
	}
	return fmt.Sprintf("the link is %s, awaits %q, and has the troubles %v", status.State, status.Awaited, status.Troubles)
}

// troubleFollower plays faults at the follower while the source has its own.
func (m *migration) troubleFollower() {
	enabled := append(m.s.enabledFaults(), fault{"cut-from-source", stops, losesNothing, func(at *machine) func() {
		return m.s.separate(at.host, some(m.source.hosts())...)
	}})
	world.Sleep(world.UpTo(20 * time.Second))
	switch f := pick(enabled...); {
	case m.s.Link.Forward && oneIn(6):
		m.pauseLink()
	case oneIn(6):
		defer m.cutApart()()
		world.Sleep(faultLength())
	case m.s.loses(f) || oneIn(3):
		defer m.s.begin(f, pick(m.follower.machines...))()
		world.Sleep(faultLength())
	case !oneIn(4):
		m.follower.storm(slices.DeleteFunc(enabled, m.s.loses))
	}
}

// cutApart separates the two clusters.
func (m *migration) cutApart() (heal func()) {
	m.s.tracef("FAULT the follower is cut off from the source")
	there, here := m.source.hosts(), m.follower.hosts()
	return inTurn(m.s.network.Cut(there, here), m.s.network.Cut(here, there), func() { m.s.tracef("FAULT the follower reaches the source again") })
}

// deleteGoneShadows is what the operator does where the link deletes nothing itself.
func (m *migration) deleteGoneShadows() (err error) {
	for _, t := range m.follower.image().Topics() {
		if !t.Gone {
			continue
		}
		if m.source.image().TopicByID(t.ID) != nil {
			m.s.failf("F1 shadow: %s counts as gone, and the source has it", t.Name)
		}
		err = errors.Join(err, m.follower.inspector.deleteTopic(&topic{name: t.Name, id: t.ID}))
	}
	return err
}
