package balancer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/topicrule"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// A lower replication factor copies nothing, and is carried out within its request. A higher one is stored until the topic has reached
// it (metadata.BalancerMemory), so that its moves are queued, cancelled and planned again like all others. What is stored never removes
// a replica.

// maxRaisedTopics keeps the stored factors within one write of the metadata.
const maxRaisedTopics = 10_000

// completion is the setting up to which replicas are added to an internal topic.
type completion struct {
	Setting  string `json:"setting"`
	Replicas int    `json:"replicas"`
	// Unset says that Replicas is the default for the cluster's size.
	Unset bool `json:"unset,omitempty"`
}

// ChangeFactor changes the replication factor of topics, or nothing if the response has obstacles.
func (b *Balancer) ChangeFactor(ctx context.Context, req balance.FactorRequest) (*balance.FactorChange, error) {
	completed := map[string]completion{}
	for _, t := range metadata.InternalTopics() {
		set := b.Config.IntIfSet(t.FactorKey)
		completed[t.Name] = completion{t.FactorKey, cmp.Or(set, b.Cluster.Image().DefaultFactor(t.Name)), set == 0}
	}
	r, err := b.send(ctx, command{Ask: askFactor, Factor: req, Completed: completed})
	return r.Factor, err
}

// presentFactor and targetFactor count the replicas before and after a running reassignment.
func presentFactor(p *metadata.Partition) int { return len(p.Replicas) - len(p.Adding) }
func targetFactor(p *metadata.Partition) int  { return len(p.Replicas) - len(p.Removing) }

// raisedTo returns the replication factor that a topic is being raised to, or 0.
func raisedTo(img *metadata.Image, topic metadata.ID) int {
	if factors := img.BalancerMemory().Factors; len(factors) > 0 {
		return factors[metadata.FormatID(topic)]
	}
	return 0
}

// unreached leaves out the factors of topics that have them, or are deleted.
func unreached(img *metadata.Image, factors map[string]int) map[string]int {
	left := map[string]int{}
	for text, factor := range factors {
		id, _ := metadata.ParseID(text) // no topic has the zero id
		if t := img.TopicByID(id); t != nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return presentFactor(p) < factor }) {
			left[text] = factor
		}
	}
	return left
}

// changeFactor runs on the controller.
func (b *Balancer) changeFactor(ctx context.Context, c command) (response, error) {
	req, img := c.Factor, b.history.img
	topics, err := namedTopics(img, req)
	if err != nil {
		return response{}, err
	}
	kept := keptAtDefault(topics, c)
	for _, name := range kept {
		delete(topics, name)
	}
	factors := map[string]int{}
	maps.Copy(factors, img.BalancerMemory().Factors)
	var ids []metadata.ID
	for _, t := range topics {
		factors[metadata.FormatID(t.ID)], ids = req.Replicas, append(ids, t.ID)
	}
	if factors = unreached(img, factors); len(factors) > maxRaisedTopics {
		return response{}, rpc.Errorf(kerr.InvalidRequest, "at most %d topics can get more replicas at a time; name fewer topics", maxRaisedTopics)
	}
	change := b.checkFactor(topics, req.Replicas, c.Completed)
	change.Kept = kept
	if why := b.permits.settings.keepsLogs(img); why != "" && change.Removed > 0 {
		return response{}, rpc.Errorf(kerr.PolicyViolation, "no replica can be removed, because %s", why)
	}
	if req.DryRun || change.Blocked > 0 || change.Removed > 0 && !req.AllowRemoval {
		return response{Factor: change}, nil
	}
	memory, _ := b.history.memory(b.permits.settings.mode != balance.ModeOff)
	memory.Factors, b.history.changed = factors, true
	if err := b.Cluster.Remember(ctx, memory); err != nil {
		return response{}, fmt.Errorf("store the replication factor: %w", err)
	}
	b.Log.Info().Int("topics", len(change.Topics)).Int("replication_factor", req.Replicas).Int("added", change.Added).Int("removed", change.Removed).
		Msg("changing the replication factor")
	if err := b.Cluster.FixFactors(ctx, ids); err != nil {
		return response{}, fmt.Errorf("store the replication factor: %w", err)
	}
	change.Accepted = true
	return response{Factor: change}, b.removeReplicas(ctx, topics, req)
}

// keptAtDefault returns the internal topics that a request for all topics leaves alone, because they would grow again to a factor
// that nobody has set.
func keptAtDefault(topics map[string]*metadata.Topic, c command) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(c.Completed)) {
		t, to := topics[name], c.Completed[name]
		if c.Factor.All && t != nil && to.Unset && c.Factor.Replicas < to.Replicas &&
			slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return !p.Pinned() && presentFactor(p) > c.Factor.Replicas }) {
			names = append(names, name)
		}
	}
	return names
}

func namedTopics(img *metadata.Image, req balance.FactorRequest) (map[string]*metadata.Topic, error) {
	if req.Replicas < 1 || req.All == (len(req.Topics) > 0) {
		return nil, rpc.Errorf(kerr.InvalidRequest, `name at least one replica, and either some topics or all, such as {"topics":["orders"],"replicas":3}`)
	}
	topics := map[string]*metadata.Topic{}
	for _, name := range req.Topics {
		if topics[name] = img.Topic(name); topics[name] == nil {
			return nil, rpc.Errorf(kerr.ResourceNotFound, "there is no topic %.300q", name)
		}
	}
	if req.All {
		for _, t := range img.Topics() {
			topics[t.Name] = t
		}
	}
	return topics, nil
}

// checkFactor says what a request would change, and what keeps it from that. completed is that of the command.
func (b *Balancer) checkFactor(topics map[string]*metadata.Topic, factor int, completed map[string]completion) *balance.FactorChange {
	img, change := b.history.img, &balance.FactorChange{Topics: []balance.TopicFactor{}, Waiting: b.permits.stop}
	staying := len(b.permits.staying)
	var obstacles []balance.Obstacle
	permitted := map[string]*metadata.Topic{}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		t := topics[name]
		at := slices.IndexFunc(t.Partitions, func(p *metadata.Partition) bool { return presentFactor(p) != factor || targetFactor(p) != factor })
		if at < 0 {
			continue
		}
		p, why := t.Partitions[at], ""
		old, minISR := presentFactor(p), b.permits.minISROf(img, t, p.Leader)
		change.Topics = append(change.Topics, balance.TopicFactor{Topic: name, Old: old, MinISR: minISR})
		ruleProblem := factorRuleProblem(img, t, factor)
		switch c := completed[name]; {
		case ruleProblem != "":
			why = ruleProblem
		case factor > staying && factor > old:
			why = fmt.Sprintf("The cluster has too few brokers: %d, not counting drained ones. Add brokers first.", staying)
		case factor < minISR:
			why = fmt.Sprintf("min.insync.replicas is %d. Lower that setting first.", minISR)
		case factor < old && factor < c.Replicas && c.Replicas <= staying && !p.Pinned():
			why = fmt.Sprintf("The balancer would add the replicas again, because %s is %d. Lower that setting in the brokers' files first.", c.Setting, c.Replicas)
			if c.Unset {
				why = fmt.Sprintf("The balancer would add the replicas again, because the default is %d. A drain lowers it by itself. "+
					"To keep fewer replicas on these brokers, put %s=%d in their files first.", c.Replicas, c.Setting, factor)
			}
		default:
			permitted[name] = t
			continue
		}
		obstacles = append(obstacles, balance.Obstacle{Topic: name, Partition: int32(at), Broker: p.Replicas[0], Message: why})
	}
	result := b.planFactor(permitted, factor)
	for _, m := range result.Moves {
		change.Added, change.Removed = change.Added+len(without(m.To, m.From)), change.Removed+len(without(m.From, m.To))
	}
	obstacles = append(obstacles, result.Obstacles...)
	change.Blocked, change.Obstacles = len(obstacles), firstOf(obstacles)
	change.Bytes, change.SecondsLeft = bytesOf(result.Moves), secondsForAll(img, b.permits.settings.throttle, result.Moves)
	return change
}

// factorRuleProblem says which topic rule rejects a replication factor, or returns "". The text does not name the topic, which the
// user may not be allowed to describe.
func factorRuleProblem(img *metadata.Image, t *metadata.Topic, factor int) string {
	at := slices.IndexFunc(t.Partitions, func(p *metadata.Partition) bool { return presentFactor(p) != factor })
	if at < 0 {
		return ""
	}
	violations := img.CountViolations(t.Name, topicrule.ReplicationFactor, presentFactor(t.Partitions[at]), factor)
	if len(violations) == 0 {
		return ""
	}
	return fmt.Sprintf("The topic would have %s.", violations[0])
}

// minISROf also asks for the default of a leader, because a separate controller's file may lack the setting.
func (p *permits) minISROf(img *metadata.Image, t *metadata.Topic, leader int32) int {
	minISR := p.settings.minISR(t)
	if ofLeader, ok := text.IntValue(img.TopicDefaults(leader)[minISRKey]); ok && t.Configs[minISRKey] == "" {
		return max(minISR, ofLeader)
	}
	return minISR
}

// exceeds says that a move of the balancer would leave a partition with more replicas than it should have.
func exceeds(p *metadata.Partition, factor int) bool {
	return p.MoveReason != "" && targetFactor(p) > factor
}

// planFactor plans as if the moves that exceed the factor were cancelled, and the balancer's other moves had ended.
func (b *Balancer) planFactor(topics map[string]*metadata.Topic, factor int) balance.Result {
	cluster := b.view(b.permits, time.Now())
	for i := range cluster.Partitions {
		view := &cluster.Partitions[i]
		t := b.history.img.Topic(view.Topic)
		if view.Factor = 0; topics[t.Name] == nil || topics[t.Name].ID != t.ID {
			continue
		}
		p := t.Partitions[view.Number]
		view.Factor, view.OutOfSync, view.Moving, view.Avoid = factor, without(p.Replicas, p.ISR), false, nil
		if exceeds(p, factor) {
			view.Replicas = without(p.Replicas, p.Adding)
		}
	}
	return balance.PlanFactors(cluster, b.permits.Settings)
}

// removeReplicas cancels the moves that exceed the factor, and then removes the replicas that do.
func (b *Balancer) removeReplicas(ctx context.Context, topics map[string]*metadata.Topic, req balance.FactorRequest) error {
	var decisions []decision
	add := func(t *metadata.Topic, partition int32, replicas []int32) {
		decisions = append(decisions, decision{planned: balance.Move{Topic: t.Name}, Move: metadata.Move{
			PartitionID: metadata.PartitionID{Topic: t.ID, Partition: partition}, PartitionEpoch: t.Partitions[partition].PartitionEpoch,
			Replicas: replicas, Reason: string(balance.ForFactor), ChangesFactor: true,
		}})
	}
	// The metadata shows below which decisions have failed.
	commit := func() bool {
		for some := range slices.Chunk(decisions, maxStarts) {
			b.commit(ctx, some)
		}
		decisions = nil
		return b.observe()
	}
	b.observe()
	for _, id := range b.history.moveIDs() {
		if t, p := partitionOf(b.history.img, id); p != nil && topics[t.Name] != nil && exceeds(p, req.Replicas) {
			add(t, id.Partition, nil)
		}
	}
	if commit() && req.AllowRemoval {
		for _, m := range b.planFactor(topics, req.Replicas).Moves {
			if len(m.To) < len(m.From) {
				add(b.history.img.Topic(m.Topic), m.Partition, m.To)
			}
		}
		commit()
	}
	for _, named := range topics {
		t := b.history.img.TopicByID(named.ID)
		if t != nil && slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return targetFactor(p) > req.Replicas }) {
			return rpc.Errorf(kerr.InvalidUpdateVersion, "some partitions have changed meanwhile, and still have more than %d replicas; repeat the command", req.Replicas)
		}
	}
	return nil
}

// factorStatuses lists the topics whose replication factor is changing.
func (p *permits) factorStatuses(img *metadata.Image) (changing []balance.FactorStatus) {
	for _, t := range img.Topics() {
		s := balance.FactorStatus{Topic: t.Name}
		for _, part := range t.Partitions {
			if factor := p.factorOf(img, t, part); presentFactor(part) < factor {
				s.Replicas, s.PartitionsLeft = max(s.Replicas, factor), s.PartitionsLeft+1
			} else if part.MoveReason == string(balance.ForFactor) {
				s.PartitionsLeft++
			}
		}
		if s.PartitionsLeft > 0 {
			changing = append(changing, s)
		}
	}
	return changing
}
