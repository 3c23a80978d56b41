package main

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// finding is a difference, with the steps and the lines of a result that lead up to the difference.
type finding struct {
	difference
	steps, lines int
}

type apiVersion struct{ key, version int16 }

// result is what one sequence has shown.
type result struct {
	// found has the first difference of each kind.
	found           map[string]finding
	requests, steps int
	covered         map[apiVersion]bool
	// lines have the requests with Kafka's responses, if verbose is set.
	lines   []string
	verbose bool
}

// worlds are the two sides of a sequence.
type worlds struct{ kafka, gregor *world }

func (ws worlds) both(do func(*world)) {
	var running sync.WaitGroup
	running.Go(func() { do(ws.kafka) })
	do(ws.gregor)
	running.Wait()
}

// play ends at the first difference after which the brokers' states may differ. No other sequence may have the same user meanwhile.
func (p *pair) play(s sequence, user string, verbose bool) *result {
	scope, base := fmt.Sprintf("zq%09x-", rand.Int64N(1<<36)), time.Now().UnixMilli()-hour
	newWorld := func(b broker) *world {
		return &world{
			pair: p, broker: b, scope: scope, base: base, style: s.style, admin: &conn{addr: b.Addr}, user: &conn{addr: b.saslAddr, user: user},
			names: map[string]string{}, counts: map[string]int{},
		}
	}
	ws := worlds{newWorld(p.kafka), newWorld(p.gregor)}
	defer ws.both((*world).cleanUp)
	r := &result{found: map[string]finding{}, covered: map[apiVersion]bool{}, verbose: verbose}
	for _, step := range s.steps {
		r.steps++
		ws.both(func(w *world) {
			w.Rand, w.asUser, w.trace = seeded(step.seed), step.asUser, nil
			actions[step.action].run(w)
		})
		if !actions[step.action].readOnly {
			ws.collect()
		}
		if diverged := r.compareTraces(ws, step); diverged {
			break
		}
	}
	return r
}

// collect takes the responses to waiting requests. If one broker has responded, the other gets two seconds.
func (ws worlds) collect() {
	for again := true; again; {
		again = false
		if slices.ContainsFunc(ws.kafka.members[:], func(m member) bool { return m.waiting != nil }) {
			time.Sleep(5 * time.Millisecond) // nothing tells whether the last step will cause a response
		}
		for i := range ws.kafka.members {
			k, g := &ws.kafka.members[i], &ws.gregor.members[i]
			if k.waiting != nil && g.waiting != nil && len(k.answer)+len(g.answer) > 0 {
				until(2*time.Second, func() bool { return len(k.answer) == len(g.answer) })
				ws.both(func(w *world) { w.collect(i) })
				again = true
			}
		}
	}
}

func (r *result) compareTraces(ws worlds, s step) (diverged bool) {
	k, g := ws.kafka, ws.gregor
	for i := range max(len(k.trace), len(g.trace)) {
		if i >= min(len(k.trace), len(g.trace)) || k.trace[i].req.Key() != g.trace[i].req.Key() {
			return r.note([]difference{{kind: s.action + ": the clients took different paths"}}, false)
		}
		e := k.trace[i]
		if !errors.Is(e.err, errWaiting) {
			r.requests++
		}
		r.covered[apiVersion{e.req.Key(), e.req.GetVersion()}] = true
		api, want, got := kmsg.NameForKey(e.req.Key()), k.response(e), g.response(g.trace[i])
		if r.verbose {
			r.lines = append(r.lines, cut(k.request(e), 700)+"\n      -> "+cut(want.String(), 400))
		}
		var all []difference
		compare(api+k.situation(e), api, want, got, false, &all)
		if r.note(all, actions[s.action].readOnly) {
			return true
		}
	}
	return false
}

// note takes the differences of one response. An accepted cause that separates the states explains the whole response.
// Of the differences that are not accepted, the first stands for all.
func (r *result) note(all []difference, readOnly bool) (diverged bool) {
	if i := slices.IndexFunc(all, func(d difference) bool { return ruleFor(d.kind).stop }); i >= 0 {
		all, diverged = all[i:i+1], true
	}
	hasNew := false
	for _, d := range all {
		accepted := ruleFor(d.kind).cause != ""
		if _, seen := r.found[d.kind]; !seen && (accepted || !hasNew) {
			r.found[d.kind] = finding{d, r.steps, len(r.lines)}
		}
		if !accepted {
			hasNew, diverged = true, diverged || !readOnly && !d.cosmetic
		}
	}
	return diverged
}

// shrink returns a report with as few steps as it finds in time. The report is empty unless the difference shows twice more.
func (p *pair) shrink(s sequence, user, kind string, limit time.Duration) (report string) {
	shows := func(steps []step) bool {
		r := p.play(sequence{s.style, steps}, user, true)
		f, ok := r.found[kind]
		if ok {
			s.steps = steps[:f.steps]
			report = fmt.Sprintf("NEW %s\n-replay '%s'\n  %s\n  DIFFERENCE %s\n", kind, s, strings.Join(r.lines[:f.lines], "\n  "), f.detail)
		}
		return ok
	}
	for range 2 {
		if !shows(s.steps) {
			return ""
		}
	}
	end, last := time.Now().Add(limit), len(s.steps)-1
	shows(append(slices.DeleteFunc(slices.Clone(s.steps[:last]), func(s step) bool { return actions[s.action].readOnly }), s.steps[last]))
	// The first step creates the main topic, and the last step shows the difference.
	for size := max(1, len(s.steps)/2); size > 0; size /= 2 {
		for to := len(s.steps) - 1; to > 1 && time.Now().Before(end); to = min(to-size, len(s.steps)-1) {
			shows(slices.Concat(s.steps[:max(1, to-size)], s.steps[to:]))
		}
	}
	return report
}
