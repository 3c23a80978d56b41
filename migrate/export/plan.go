package export

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/config/dynamic"
	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/backup"
	"github.com/gregor-broker/gregor/metadata/kraft"
	"github.com/gregor-broker/gregor/migrate/export/coordinators"
	"github.com/gregor-broker/gregor/migrate/export/properties"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/storage"
)

// plan is what Kafka gets. Except for config, it depends only on the reports and the options.
type plan struct {
	release Release
	reports []*report
	// newest is the most recent copy of the metadata, and img its image.
	newest backup.Snapshot
	img    *metadata.Image
	// nodes are the ids of the nodes that Kafka will have.
	nodes []int32

	elections    map[storage.TopicPartition]*election
	coordinators *coordinators.Converted
	state        *kraft.State
	config       *properties.File

	findings
}

// newPlan does the work that needs only the metadata.
func (e *exporter) newPlan(reports []*report) (p *plan, err error) {
	p = &plan{release: e.Release, reports: reports, elections: map[storage.TopicPartition]*election{}, state: kraft.NewState()}
	p.newest = slices.MaxFunc(reports, compareMetadata).Metadata.Snapshot
	if p.img, err = metadata.FromKVs(p.newest.KVs, p.newest.Revision); err != nil {
		return nil, err
	}
	voters, err := e.Config.Voters()
	if err != nil {
		return nil, err
	}
	p.findNodes(voters, e.Without)
	p.convertFeatures()
	p.convertConfigs()
	p.convertClients()
	p.checkTiers()
	p.checkDamage()
	p.checkDeletionPaused(e.Config)
	return p, errors.Join(p.checkCluster(), p.checkMetadata())
}

// preview returns the obstacles that one node can find before its logs are recovered.
func (e *exporter) preview(r *report) (*plan, error) {
	p, err := e.newPlan([]*report{r})
	if err != nil {
		return nil, err
	}
	if p.img.ClusterID == "" {
		p.warn("This node has no metadata, so only its files and settings were checked.")
	}
	voters, err := e.Config.Voters()
	if err != nil {
		return nil, err
	}
	voters = slices.DeleteFunc(voters, func(v config.Voter) bool { return slices.Contains(e.Without, v.ID) })
	e.configure(p, properties.Node{Voters: voters, Brokers: len(p.img.Brokers())})
	return p, p.convertCoordinators(r.Replicas)
}

// plan fails if there is an obstacle.
func (e *exporter) plan(reports []*report) (*plan, error) {
	p, err := e.newPlan(reports)
	if err != nil {
		return nil, err
	}
	if err := p.checkReports(); err != nil {
		return nil, err
	}
	best := p.electAll()
	if err := p.convertCoordinators(best); err != nil {
		return nil, err
	}
	p.checkStamps()
	p.checkTransactions(best)
	p.convertTopics()
	e.configure(p, p.layout())
	return p, p.check(e.Force)
}

func (p *plan) findNodes(voters []config.Voter, without []int32) {
	nodes := map[int32]bool{}
	for _, r := range p.reports {
		nodes[r.Node] = true
	}
	for _, v := range voters {
		nodes[v.ID] = true
	}
	for _, c := range p.img.Controllers() {
		nodes[c.ID] = true
	}
	for _, b := range p.img.Brokers() {
		nodes[b.ID] = true
	}
	p.nodes = slices.DeleteFunc(slices.Sorted(maps.Keys(nodes)), func(id int32) bool { return id < 0 || slices.Contains(without, id) })
}

func (p *plan) brokers() (ids []int32) {
	for _, r := range p.reports {
		if r.Broker {
			ids = append(ids, r.Node)
		}
	}
	return ids
}

// layout makes all exported controllers the voters of a static quorum.
func (p *plan) layout() properties.Node {
	n := properties.Node{Brokers: len(p.brokers())}
	for _, r := range p.reports {
		if factor := r.TopicDefaults["default.replication.factor"]; factor != "" && (r.Controller || n.DefaultFactor == "") {
			n.DefaultFactor = factor
		}
		if r.Broker && n.TopicDefaults == nil {
			n.TopicDefaults = r.TopicDefaults
		}
		if r.Voter == nil {
			continue
		}
		voter := *r.Voter
		if registered := p.img.Controller(r.Node); registered != nil {
			voter.Host = cmp.Or(voter.Host, registered.Host)
		}
		if voter.Host == "" && len(p.nodes) > 1 {
			p.reject("The host of controller %d is unknown. Add its controller listener to advertised.listeners, and prepare that node again.", r.Node)
		}
		voter.Host = cmp.Or(voter.Host, "localhost")
		n.Voters = append(n.Voters, voter)
	}
	return n
}

func (e *exporter) configure(p *plan, n properties.Node) {
	dynamic.ApplyClusterRetention(e.Config, p.img) // in Kafka, each leader applies its own file
	n.Config, n.Written, n.Image = e.Config, e.Written, p.img
	n.Alone = len(p.nodes) == 1 && e.Config.HasRole("controller")
	n.MetadataDir = e.metadataOutput()
	for _, d := range e.dirs {
		if d.HasLogs {
			n.LogDirs = append(n.LogDirs, d.To)
		}
	}
	var err error
	if p.config, err = properties.Build(n); err != nil {
		p.reject("%v. --override changes a setting for Kafka only.", err)
		return
	}
	p.leftOut = append(p.leftOut, p.config.LeftOut...)
	p.warnings = append(p.warnings, p.config.Warnings...)
}

// electAll returns the best log of each partition that has a log.
func (p *plan) electAll() (best []*replica) {
	logs := p.assignedLogs()
	var incomplete []string
	for _, t := range p.img.Topics() {
		for n, partition := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Name, Partition: int32(n)}
			e := elect(partition, logs[tp])
			if tier := p.img.Tier(t.ID, tp.Partition); tier.IsTiered() { // such a log's start is in the metadata
				e.best.Start = min(max(e.best.Start, tier.Start), e.best.End)
			}
			if !e.complete || partition.LogsLost {
				incomplete = append(incomplete, tp.String())
			}
			if len(e.isr) > 0 {
				best = append(best, &e.best)
			}
			p.elections[tp] = e
		}
	}
	if len(incomplete) > 0 {
		p.needForce("Committed records of these partitions can be missing, because no exported log was in sync: "+transfer.List(incomplete)+".",
			"Export the nodes and disks that have their in-sync replicas.")
	}
	return best
}

// assignedLogs returns the logs that the metadata knows, by partition and node.
func (p *plan) assignedLogs() map[storage.TopicPartition]map[int32]*replica {
	logs := map[storage.TopicPartition]map[int32]*replica{}
	var unknown []string
	for _, r := range p.reports {
		for _, l := range r.Replicas {
			t := p.img.Topic(l.Topic)
			switch {
			case !p.img.HasPartition(l.Topic, l.Partition) || t.ID != l.TopicID:
				unknown = append(unknown, fmt.Sprintf("%s on node %d", l, r.Node))
			case !slices.Contains(t.Partitions[l.Partition].Replicas, r.Node): // a reassignment has replaced this replica
			case l.Damage != "":
			case logs[l.TopicPartition] == nil:
				logs[l.TopicPartition] = map[int32]*replica{r.Node: l}
			default:
				logs[l.TopicPartition][r.Node] = l
			}
		}
	}
	if len(unknown) > 0 {
		p.needForce("These logs are left out, because their topics were deleted, or are newer than the metadata: "+transfer.List(unknown)+".", restartCure)
	}
	return logs
}

func (p *plan) convertCoordinators(logs []*replica) (err error) {
	live := map[string][][]logstate.Record{}
	for _, t := range p.img.Topics() {
		if metadata.IsInternal(t.Name) {
			live[t.Name] = make([][]logstate.Record, len(t.Partitions))
		}
	}
	for _, l := range logs {
		if int(l.Partition) < len(live[l.Topic]) {
			live[l.Topic][l.Partition] = l.Coordinator.Records
		}
	}
	// The time comes from the reports, so that all nodes write equal replicas.
	last := slices.MaxFunc(p.reports, func(a, b *report) int { return cmp.Compare(a.PreparedMs, b.PreparedMs) })
	if p.coordinators, err = coordinators.Convert(p.img, live, p.release.Features, last.PreparedMs); err != nil {
		return err
	}
	p.checkCoordinators(logs)
	return nil
}

// logsOf returns the logs that Kafka finds on a node.
func (p *plan) logsOf(r *report) (logs []replica) {
	for _, t := range p.img.Topics() {
		partitions := p.state.Topics[t.ID].Partitions
		for n := range int32(len(partitions)) {
			tp := storage.TopicPartition{Topic: t.Name, Partition: n}
			old := p.elections[tp].logs[r.Node]
			switch {
			case metadata.IsInternal(t.Name) && slices.Contains(partitions[n].Replicas, r.Node):
				end := int64(len(p.coordinators.Topics[t.Name][n]))
				l := replica{TopicPartition: tp, TopicID: t.ID, HighWatermark: end, End: end, Epochs: []storage.EpochStart{{Epoch: partitions[n].LeaderEpoch}}}
				if old != nil {
					l.Dir = old.Dir
				}
				logs = append(logs, l)
			case old != nil:
				logs = append(logs, p.elections[tp].exportedLog(r.Node))
			}
		}
	}
	return logs
}

// fingerprint lets the operator compare the nodes' plans, because KRaft does not notice different snapshots at one offset.
func (p *plan) fingerprint() string {
	data, _ := p.state.Snapshot()
	data = append(data, p.release.Name...)
	for _, r := range p.reports {
		data = append(data, r.ID...)
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(data))
}

func (p *plan) describe(w io.Writer) {
	if s := p.state; p.img.ClusterID != "" {
		fmt.Fprintf(w, "cluster %s for Apache Kafka %s: %s\n", p.img.ClusterID, p.release.Name, transfer.List([]string{
			text.Count(len(p.nodes), "node"), text.Count(p.img.TopicCount(), "topic"), text.Count(len(s.Scram), "SCRAM credential"),
			text.Count(len(s.ACLs), "ACL"), text.Count(len(s.Quotas), "quota"), text.Count(len(s.Tokens), "delegation token"),
		}))
	}
	p.findings.print(w)
}
