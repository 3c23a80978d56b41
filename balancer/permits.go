package balancer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

const (
	modeKey     = "balancer.mode"
	highKey     = "log.dir.high.percent"
	pausedKey   = "balancer.paused"
	throttleKey = "balancer.throttle.bytes.per.second"

	// afterOutside is how long nothing is evened out after somebody else's reassignment.
	afterOutside = 24 * time.Hour
	// afterShed is how long a disk may look fuller than it is after a replica has left: files are deleted after file.delete.delay.ms.
	afterShed = 2 * time.Minute
	// cruiseControl begins the names of the topics in which Cruise Control keeps its samples.
	cruiseControl = "__KafkaCruiseControl"
)

// settings are the balancer's keys.
type settings struct {
	mode                   string
	paused, deletionPaused bool
	ignoreDifferences      bool
	healAfter, minUptime   time.Duration
	throttle               int64
	highPercent            int
	// minISR returns the min.insync.replicas of a topic.
	minISR func(*metadata.Topic) int
}

func settingsOf(v *config.Values) settings {
	minISRs := map[*metadata.Topic]int{}
	minISR := func(t *metadata.Topic) int {
		if minISRs[t] == 0 {
			minISRs[t] = int(v.Topic(t.Configs).MinInsyncReplicas)
		}
		return minISRs[t]
	}
	return settings{
		minISR: minISR,
		mode:   v.String(modeKey), paused: v.Bool(pausedKey), deletionPaused: v.Bool("log.deletion.paused"),
		healAfter: v.Duration("balancer.heal.after.ms"), minUptime: v.Duration("balancer.settle.ms"),
		throttle: v.Int64(throttleKey), highPercent: v.Int(highKey), ignoreDifferences: v.Bool("balancer.ignore.differences"),
	}
}

// NewClusterDefaults are the dynamic configs that a cluster begins with if this node forms it. Clusters that exist already, or come
// from Kafka or a backup, are not formed, and so move nothing unless they are asked to.
func NewClusterDefaults(v *config.Values) map[string]string {
	if v.IsSet(modeKey) || v.Bool("testing.enable") || v.String("metadata.store") == "memory" {
		return nil
	}
	return map[string]string{modeKey: balance.ModeFull}
}

func hasDynamicMode(img *metadata.Image) bool {
	return img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker})[modeKey] != ""
}

// movesBetweenDirs says whether a broker with these settings relieves its own log directories.
func (s settings) movesBetweenDirs(img *metadata.Image) bool {
	return s.stopped(img) == "" && (s.mode != balance.ModeOff || img.BalancerMemory().HealsByFile && !hasDynamicMode(img))
}

// stopped says why nothing may move, or "".
func (s settings) stopped(img *metadata.Image) string {
	if s.paused {
		return "the balancer is paused"
	}
	return s.keepsLogs(img)
}

// keepsLogs says why no log may be deleted, or "".
func (s settings) keepsLogs(img *metadata.Image) string {
	switch link := img.Link(); {
	case s.deletionPaused || img.DeletionPaused():
		return "log.deletion.paused is set"
	case link != nil && link.State != metadata.LinkShadow && link.State != metadata.LinkOwn:
		return "a cutover is in progress"
	}
	return ""
}

// rejectsProducers says whether a partition is below min.insync.replicas.
func (s settings) rejectsProducers(t *metadata.Topic, part *metadata.Partition) bool {
	return len(part.ISR) < len(part.Replicas) && len(part.ISR) < part.RequiredISR(s.minISR(t))
}

// permits say what the balancer may do at one moment.
type permits struct {
	settings settings
	balance.Settings
	// plans says whether there can be anything to plan.
	plans bool
	// stop is why all moves are cancelled, and hold why none starts for an even spread.
	stop, hold string
	// untested has the brokers whose links have to be tested, if that is the reason of the hold.
	untested []int32
	// heldForGood says that the hold will not end by itself.
	heldForGood bool
	// lost are the brokers to heal, lostDirs and stalled those whose offline or stalled replicas are to be healed, and high those to
	// move replicas off for space.
	lost, lostDirs, stalled, high []int32
	// highDirs are those of the high brokers that cannot relieve a directory by themselves.
	highDirs []int32
	// unfreed has, for high brokers, the bytes of removed replicas that may still be on their disks.
	unfreed map[int32]int64
	// lasting and nextLasting are the results of countLastingBrokers.
	lasting     int
	nextLasting time.Time
	// staying are the registered brokers that are not being drained.
	staying []int32
	// back are the brokers that get their healed replicas again.
	back               []int32
	settingsComparison *balance.Likeness
	differences        []balance.Difference
	// healsAt is when the first replicas of a broker count as lost.
	healsAt map[int32]time.Time
	// until is when the permits change by the clock alone, or zero.
	until time.Time
	// basis differs between permits that lead to different plans.
	basis string
}

// permitsAt decides when to heal and when to balance.
func permitsAt(h *history, reports *brokerReports, s settings, now time.Time) permits {
	img := h.img
	p := permits{settings: s, stop: s.stopped(img), Settings: balance.Settings{HighPercent: s.highPercent, IgnoreDifferences: s.ignoreDifferences}}
	p.settingsComparison, p.differences = h.compareBrokers()
	p.lasting, p.nextLasting = countLastingBrokers(h, s.minUptime, now)
	p.staying = stayingBrokers(img)
	raising := len(img.BalancerMemory().Factors) > 0 || p.completesInternalTopics(img)
	p.plans = p.stop == "" && (raising || s.mode != balance.ModeOff && len(img.Brokers()) > 1 || slices.ContainsFunc(img.Brokers(), func(b *metadata.Broker) bool {
		return b.Mode == metadata.ModeDrain && img.ReplicaCount(b.ID) > 0
	}))
	if s.mode != balance.ModeOff && len(img.Brokers()) > 1 {
		p.Space, p.Outage = true, h.outage
		p.findProblems(h, reports, now)
		if s.mode == balance.ModeFull || len(p.back) > 0 {
			p.hold = p.whyNotEven(h, reports, now)
			p.Return, p.Even = p.hold == "", p.hold == "" && s.mode == balance.ModeFull
		}
	}
	var marks []int
	for _, b := range img.Brokers() {
		marks = append(marks, reports.space(img, b.ID, p.HighPercent).HighPercent)
	}
	p.basis = fmt.Sprint(p.Settings, marks, p.lost, p.lostDirs, p.stalled, p.high, p.highDirs, p.unfreed, p.back, p.differences, reports.silent, p.lasting, p.staying, s.mode)
	return p
}

// passed says whether a time has come. If not, the permits last until then at most.
func (p *permits) passed(at, now time.Time) bool {
	if at.After(now) {
		p.until = earliest(p.until, at)
	}
	return !at.After(now)
}

func (p *permits) findProblems(h *history, reports *brokerReports, now time.Time) {
	p.healsAt, p.unfreed = map[int32]time.Time{}, map[int32]int64{}
	// After a restart of the whole cluster, a broker that had been down before gets time to start with the others.
	soonest := h.began.Add(min(p.settings.healAfter, p.settings.minUptime))
	due := func(id int32, since time.Time, lost *[]int32) {
		if since.IsZero() {
			return
		}
		at := latest(since.Add(p.settings.healAfter), soonest)
		if p.healsAt[id] = earliest(p.healsAt[id], at); p.passed(at, now) {
			*lost = append(*lost, id)
		}
	}
	for _, b := range h.img.Brokers() {
		was := h.broker(b.ID)
		if h.standIns[b.ID] > 0 && b.WorstCondition() == metadata.Healthy && !b.Cordoned && reports.reports[b.ID].FailedDirs == 0 {
			p.back = append(p.back, b.ID)
		}
		// The drain empties such a broker already, but only healing may use any rack.
		if b.Mode == metadata.ModeDrain && !was.up && h.img.ReplicaCount(b.ID) > 0 && p.passed(latest(was.downSince().Add(p.settings.healAfter), soonest), now) {
			p.lost = append(p.lost, b.ID)
		}
		if b.Mode == metadata.ModeDrain || h.img.ReplicaCount(b.ID) == 0 {
			continue
		}
		if was.up && reports.space(h.img, b.ID, p.HighPercent).High {
			p.noteHigh(b, was, reports, now)
		}
		if b.Mode != metadata.ModeNormal {
			continue
		}
		if !was.up {
			due(b.ID, was.downSince(), &p.lost)
			continue
		}
		due(b.ID, was.offlineSince, &p.lostDirs)
		due(b.ID, was.stalledSince, &p.stalled)
	}
	// The brokers of an outage do not return at the same moment, so its rules last for another healing time.
	if end := h.outageEnded.Add(p.settings.healAfter); len(p.healsAt) > 0 && !p.Outage && !p.passed(end, now) {
		p.Outage = true
		for id, at := range p.healsAt {
			p.healsAt[id] = latest(at, end)
		}
	}
}

// noteHigh lets replicas leave a broker above its high mark, once its disks show what earlier moves have freed. A full broker rejects
// producers meanwhile, so there an estimate has to do.
func (p *permits) noteHigh(b *metadata.Broker, was *brokerHistory, reports *brokerReports, now time.Time) {
	if !p.passed(was.shed.Add(afterShed), now) {
		if !isFull(b) {
			return
		}
		p.unfreed[b.ID] = was.shedBytes
	}
	if p.high = append(p.high, b.ID); reports.reports[b.ID].DirExcess > 0 {
		p.highDirs = append(p.highDirs, b.ID)
	}
}

// isOutage says whether more than a third of the brokers is down, or all brokers of a rack that has several. A broker that is stalled
// or unreachable as a whole counts as down. Such a broker does not count once it is being drained or has no replicas. Nor does a
// single unreachable broker, for which one broken link is enough.
func isOutage(img *metadata.Image) bool {
	unreachable := 0
	for _, b := range img.Brokers() {
		if b.Condition() == metadata.Unreachable {
			unreachable++
		}
	}
	type count struct{ all, down int }
	var total count
	racks := map[string]count{}
	for _, b := range img.Brokers() {
		down := 0
		if c := b.Condition(); isLostCondition(c) && (c != metadata.Unreachable || unreachable > 1) {
			if down = 1; b.Mode == metadata.ModeDrain || img.ReplicaCount(b.ID) == 0 {
				continue
			}
		}
		total, racks[b.Rack] = count{total.all + 1, total.down + down}, count{racks[b.Rack].all + 1, racks[b.Rack].down + down}
	}
	for _, rack := range racks {
		if rack.all > 1 && rack.down == rack.all {
			return true
		}
	}
	return total.down*3 > total.all
}

// whyNotEven says why the cluster is not to be evened out now, or "". Healed replicas return under the same conditions.
func (p *permits) whyNotEven(h *history, reports *brokerReports, now time.Time) string {
	h.img.TopicsFrom(cruiseControl, func(t *metadata.Topic) bool {
		p.heldForGood = strings.HasPrefix(t.Name, cruiseControl)
		return false
	})
	if p.heldForGood {
		return "Cruise Control has topics in this cluster"
	}
	if end := h.reassigned().Add(afterOutside); !p.passed(end, now) {
		return "somebody else has reassigned partitions, so the balancer waits until " + end.UTC().Format(time.RFC3339)
	}
	for _, b := range h.img.Brokers() {
		switch was, worst := h.broker(b.ID), b.WorstCondition(); {
		case b.Mode == metadata.ModeDrain, slices.Contains(p.lost, b.ID) && !p.Outage, isLostCondition(worst) && h.img.ReplicaCount(b.ID) == 0:
		case worst == metadata.BrokerDown:
			return fmt.Sprintf("broker %d is down", b.ID)
		case b.Mode == metadata.ModeMaintenance:
			return fmt.Sprintf("broker %d is in maintenance", b.ID)
		case worst != metadata.Healthy && worst != metadata.DiskFull: // evening out relieves a full broker
			return fmt.Sprintf("broker %d has replicas in the condition %q", b.ID, worst)
		case !p.passed(was.since.Add(p.settings.minUptime), now):
			return fmt.Sprintf("broker %d has been up for less than balancer.settle.ms", b.ID)
		case h.inCrashLoop(b.ID, now):
			return fmt.Sprintf("broker %d is in a crash loop", b.ID)
		case slices.Contains(reports.silent, b.ID):
			return fmt.Sprintf("broker %d does not report its disks", b.ID)
		}
	}
	if p.untested = h.untestedBrokers(); len(p.untested) > 0 {
		return fmt.Sprintf("broker %d was unreachable, and not all of its links to other brokers are known to work again", p.untested[0])
	}
	return ""
}
