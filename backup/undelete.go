package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// An undelete makes a new topic from a restore point while the cluster runs. The broker that gets the request places the replicas
// and has their brokers build the logs aside (undelete_build.go). Only then does the controller create the topic, and each broker
// takes the log that it has built instead of an empty one. So nothing is stored about an undelete that fails. The cleanup
// asks the brokers about their builds, and leaves a restore point alone that expires meanwhile.

// createTimeout bounds the creation of the topic. It is well below buildLease.
const createTimeout = 30 * time.Second

// UndeleteRequest is the body of gregor topic undelete.
type UndeleteRequest struct {
	Topic string `json:"topic"`
	// As is the name of the new topic, if that is not Topic.
	As string `json:"as,omitempty"`
	// At or Point selects the restore point. Without both, the last restore point that has a deleted topic of the name is used.
	At    time.Time `json:"at,omitzero"`
	Point string    `json:"point,omitempty"`
	// SkipMissing gives up the records that the bucket lacks.
	SkipMissing bool `json:"skipMissing,omitempty"`
}

// Undeleted is the result of an undelete.
type Undeleted struct {
	Topic      string    `json:"topic"`
	Partitions int       `json:"partitions"`
	Time       time.Time `json:"restorePointTime"`
	Point      string    `json:"restorePoint"`
	// Records is an upper bound.
	Records int64 `json:"records"`
	// Groups counts the groups whose offsets the topic brings.
	Groups int `json:"groups"`
	// PassedOver describes the other choices, and Missing the records that were given up.
	PassedOver []string `json:"passedOver,omitempty"`
	Missing    []string `json:"missing,omitempty"`
	// Behind describes the partitions that the restore point has in an older state.
	Behind []string `json:"behind,omitempty"`
	// OtherACLs says that the new topic does not have the ACLs that the topic had at the restore point.
	OtherACLs bool `json:"otherAcls,omitempty"`
	// FormerReplicationFactor is set if the new topic has fewer replicas, for lack of brokers.
	FormerReplicationFactor int `json:"formerReplicationFactor,omitempty"`
	// RetentionMs is the former retention.ms, if the new topic has -1 in its place.
	RetentionMs *int64 `json:"retentionMs,omitempty"`
}

// Undelete creates a topic with the settings, records and offsets that a topic had at a restore point. It returns when the topic has its logs.
func (s *Service) Undelete(ctx context.Context, req UndeleteRequest) (*Undeleted, error) {
	img, name := s.o.Cluster.Image(), cmp.Or(req.As, req.Topic)
	switch {
	case metadata.NameProblem(name) != "":
		return nil, errors.New(metadata.NameProblem(name))
	case s.o.IsOwnTopic(name):
		return nil, fmt.Errorf("%s belongs to the brokers: choose another name with --as", name)
	case img.Topic(name) != nil:
		return nil, fmt.Errorf("the topic %s exists: delete it, or choose another name with --as; "+
			"if you delete it, select the earlier topic with --at and a time before its deletion", name)
	}
	search, err := s.newTopicSearch(ctx, img, req.Topic)
	if err != nil {
		return nil, err
	}
	p, err := search.find(ctx, img, req)
	if err != nil {
		return nil, err
	}
	lives, err := search.lives(ctx)
	if err != nil {
		return nil, err
	}
	old := p.image.Topic(req.Topic)
	u, err := planUndeletion(img, p, old, name)
	if err != nil {
		return nil, err
	}
	done, err := describeUndelete(img, p, req, lives)
	if err != nil {
		return nil, err
	}
	if former := replicationFactor(old); len(u.Topic.Assignment[0].Replicas) < former {
		done.FormerReplicationFactor = former
	}
	maps.DeleteFunc(u.Topic.Configs, func(key string, _ *string) bool { return s.o.Config.LacksBucketFor(key) })
	done.RetentionMs = suspendRetention(u.Topic.Configs, s.o.Config.Topic(old.Configs))
	order := orderBuilds(p, old, &u, lives, s.o.Now())
	var lines []string
	if order.Missing, lines, err = s.findMissing(ctx, p, req); err != nil {
		return nil, err
	}
	done.Missing = append(done.Missing, lines...)
	for _, g := range metadata.LostGaps(p.image, order.Missing) {
		g.Topic = u.Topic.ID
		u.Gaps = append(u.Gaps, g)
	}
	commits, all, err := p.findCommits(ctx, &retryingStore{Store: s.o.Bucket, log: s.o.Log}, s.readBudget(), old)
	if err != nil {
		return nil, err
	}
	order.ForgetProducers, order.Commits = true, commits
	if !all {
		done.Missing = append(done.Missing, "a committed transaction may be aborted in some partitions, "+
			"because the topic or "+metadata.TransactionsTopic+" is behind or damaged in the restore point")
	}
	positions, err := s.findGroupPositions(ctx, p, order, done)
	if err != nil {
		return nil, err
	}
	if u.Builders, err = s.awaitBuilds(ctx, order); err != nil {
		s.cancelBuilds(ctx, u.Topic)
		return nil, err
	}
	// The offsets come first, because a consumer that is still subscribed asks for them as soon as the topic exists.
	if err := s.adoptPositions(ctx, positions.committed, req, done); err != nil {
		s.cancelBuilds(ctx, u.Topic)
		return nil, fmt.Errorf("the offsets of the topic's groups cannot be stored: %w; --skip-missing brings back the topic without them", err)
	}
	if err := s.createUndeleted(ctx, p, u); err != nil {
		return nil, err
	}
	if err := s.adoptPositions(ctx, positions.shares, req, done); err != nil {
		return nil, fmt.Errorf("the topic %s was created, but without the offsets of its share groups: delete it, and repeat the command with --point %s: %w", name, p.Name, err)
	}
	if err := s.awaitInstalled(ctx, u); err != nil {
		return nil, fmt.Errorf("the topic %s was created, but may lack records: delete it, and repeat the command with --point %s: %w", name, p.Name, err)
	}
	if len(u.Tiers) > 0 && !img.BucketReadOnly() {
		s.noteUndeletedFolders(ctx)
	}
	s.o.Log.Info().Str("topic", name).Str("deleted_topic", req.Topic).Str("restore_point", p.Name).Strs("missing", done.Missing).Msg("undeleted a topic")
	return done, nil
}

// findMissing returns the offsets that an undelete gives up. Without SkipMissing, the builds find the losses among the records that they
// download, so findMissing only makes sure that the objects of the tiered partitions exist.
func (s *Service) findMissing(ctx context.Context, p *Point, req UndeleteRequest) ([]metadata.MissingOffsets, []string, error) {
	var ranges []Cut
	for _, c := range p.rangesOf(req.Topic) {
		if key := p.image.Tier(c.Topic, c.Partition); req.SkipMissing {
			ranges = append(ranges, c)
		} else if key.IsTiered() {
			ranges = append(ranges, Cut{PartitionID: c.PartitionID, End: key.End})
		}
	}
	missing, lines, err := p.findMissing(ctx, &retryingStore{Store: s.o.Bucket, log: s.o.Log}, s.readBudget(), ranges, req.SkipMissing)
	if err == nil && len(lines) > 0 && !req.SkipMissing {
		err = fmt.Errorf("the bucket has lost records: %s; --skip-missing brings back the intact records", lines[0])
	}
	return missing, lines, err
}

func (s *Service) createUndeleted(ctx context.Context, p *Point, u metadata.Undeletion) error {
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if len(u.Tiers) > 0 {
		if err := s.checkPointKept(ctx, p); err != nil {
			return err
		}
	}
	result, err := s.o.Cluster.Undelete(ctx, u)
	if err != nil {
		return fmt.Errorf("the controller has not confirmed the topic, which may exist all the same: %w", err)
	}
	if result.Err != nil {
		return errors.New(result.Message)
	}
	return nil
}

// checkPointKept is for a topic that goes on using objects of its restore point. A cleanup may have missed the undelete, because the
// brokers that build were fenced for a time. A cleanup deletes the restore point before its objects.
func (s *Service) checkPointKept(ctx context.Context, p *Point) error {
	_, err := remote.Stat(ctx, &retryingStore{Store: s.o.Bucket, log: s.o.Log}, pointsFolder(p.image.ClusterID)+p.Name)
	if errors.Is(err, remote.ErrNotFound) {
		return fmt.Errorf("the restore point of %s has expired during the undelete", formatTime(p.taken()))
	}
	return err
}

// orderBuilds makes the order for the logs of an undelete. They skip the offsets of the restored topic and of the later topics of its name.
func orderBuilds(p *Point, old *metadata.Topic, u *metadata.Undeletion, lives []*sighting, now time.Time) buildOrder {
	order := buildOrder{
		Point: p.Name, Deleted: old.ID, Topic: u.Topic, LeaderEpoch: u.LeaderEpoch - 1,
		NowMs: now.UnixMilli(), ElapsedMs: max(now.UnixMilli()-p.TakenMs, 0), SkipTo: map[int32]int64{},
	}
	for _, c := range p.rangesOf(old.Name) {
		for _, l := range lives {
			if to := skipTo(c, l.ranges[c.Partition], max(now.Sub(l.taken).Milliseconds(), 0)); l.point > p.Name && to > order.skipTo(c) {
				order.SkipTo[c.Partition] = to
			}
		}
		for _, g := range p.image.Gaps(c.PartitionID) {
			if g.Topic = u.Topic.ID; g.To <= c.End {
				u.Gaps = append(u.Gaps, g)
			}
		}
		u.Gaps = append(u.Gaps, metadata.Gap{
			PartitionID: metadata.PartitionID{Topic: u.Topic.ID, Partition: c.Partition},
			From:        c.End, To: order.skipTo(c), Epoch: order.LeaderEpoch, MadeMs: order.NowMs,
		})
	}
	return order
}

// describeUndelete returns the result of an undelete that succeeds.
func describeUndelete(img *metadata.Image, p *Point, req UndeleteRequest, lives []*sighting) (*Undeleted, error) {
	old, ranges := p.image.Topic(req.Topic), p.rangesOf(req.Topic)
	done := &Undeleted{
		Topic: cmp.Or(req.As, req.Topic), Partitions: len(old.Partitions), Records: p.countRecords(ranges, nil),
		Point: p.Name, Time: p.taken(), Behind: p.behind(ranges), PassedOver: passedOver(img, p, old, lives),
	}
	done.OtherACLs = !maps.Equal(aclsOf(p.image, old.Name), aclsOf(img, done.Topic))
	if slices.Contains(p.LeftOut(), old.Name) {
		leftOut := fmt.Sprintf("%s had remote.log.copy.disable=true, so the restore point has only the records that were tiered before", old.Name)
		if done.Records == 0 && !req.SkipMissing {
			return nil, fmt.Errorf("%s, which are none: select an earlier time with --at, or create the topic without records with --skip-missing", leftOut)
		}
		done.Missing = []string{leftOut}
	} else if !p.Records {
		var lacking int64
		for _, c := range ranges {
			lacking += max(c.Latest-c.End, 0)
		}
		done.Missing = []string{"remote.backup.enable was not set, so the restore point lacks the records that were not tiered yet"}
		if lacking > 0 { // STORED(0.4): a restore point of release 0.4.0 does not know the log ends
			done.Missing[0] += fmt.Sprintf(" (%d offsets)", lacking)
		}
	}
	return done, nil
}

// aclsOf returns the ACLs that apply to a topic's name.
func aclsOf(img *metadata.Image, topic string) map[metadata.ACLEntry]bool {
	entries := map[metadata.ACLEntry]bool{}
	for _, acl := range img.ACLs().Select(metadata.ACLFilter{
		Type: metadata.ACLTopic, Name: &topic, Pattern: metadata.ACLPatternMatch, Operation: metadata.ACLOperationAny, Permission: metadata.ACLPermissionAny,
	}) {
		entries[acl.ACLEntry] = true
	}
	return entries
}

func replicationFactor(t *metadata.Topic) int {
	return len(t.Partitions[0].Replicas) - len(t.Partitions[0].Adding)
}

// planUndeletion places the new topic. A backed-up topic is downloaded and copied anew, and a tiered one takes over the folder.
func planUndeletion(img *metadata.Image, p *Point, old *metadata.Topic, name string) (u metadata.Undeletion, _ error) {
	if len(p.rangesOf(old.Name)) < len(old.Partitions) {
		return u, fmt.Errorf("the restore point lacks the records of %s, because remote.backup.enable was not set", old.Name)
	}
	random := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	factor := min(replicationFactor(old), len(img.Brokers()))
	if u.DefaultFactor = old.DefaultFactor; u.DefaultFactor {
		factor = img.DefaultFactor(name)
	}
	replicas, problem := metadata.Place(img.Brokers(), len(old.Partitions), factor, random)
	if problem != "" {
		return u, errors.New(problem)
	}
	id := metadata.NewID(func(b []byte) {
		for i := range b {
			b[i] = byte(random.Uint32())
		}
	})
	u.Topic = metadata.NewTopic{Name: name, ID: id, Partitions: -1, ReplicationFactor: -1, Configs: map[string]*string{}}
	if name == old.Name { // beside a topic with another name, the original may go on and use the same offsets
		u.Predecessor = old.PredecessorOfUndeleted()
	}
	for key, value := range old.Configs {
		u.Topic.Configs[key] = &value
	}
	folders := map[metadata.ID]bool{}
	for n, part := range old.Partitions {
		u.Topic.Assignment = append(u.Topic.Assignment, metadata.PartitionAssignment{Partition: int32(n), Replicas: replicas[n]})
		u.LeaderEpoch = max(u.LeaderEpoch, part.LeaderEpoch+2) // the epoch between is that of the batches that end the logs
		if key := p.image.Tier(old.ID, int32(n)); key.IsTiered() {
			u.Tiers, folders[key.Folder] = append(u.Tiers, metadata.UndeletedTier{Partition: int32(n), Folder: key.Folder, Key: *key}), true
		}
	}
	if user := img.FolderUser(folders); user != nil {
		return u, fmt.Errorf("the topic %s uses the same tiered records: restore a drill to read their past", user.Name)
	}
	// The cleanup knows the objects that the undelete gives up by their lower epochs. A key outlives its topic.
	for _, key := range img.Tiers() {
		if head, found := object.Head(key); found && folders[key.Folder] {
			u.LeaderEpoch = max(u.LeaderEpoch, head.Name.Epoch+2)
		}
	}
	return u, nil
}

// suspendRetention keeps the records from expiring as soon as they are back: they have aged since the restore point. It returns the
// retention.ms that it has replaced, or nil.
func suspendRetention(configs map[string]*string, old config.TopicConfig) *int64 {
	if !old.Delete || old.RetentionMs < 0 {
		return nil
	}
	configs["retention.ms"] = new("-1")
	if old.RemoteStorage && old.RemoteCopyDisable { // both limits must be equal, also when the operator sets retention.ms again
		configs["local.retention.ms"] = new("-2")
	} else if old.RemoteStorage { // the local limit would follow the total one
		localMs, _ := old.EffectiveLocalRetention()
		configs["local.retention.ms"] = new(fmt.Sprint(localMs))
	}
	return &old.RetentionMs
}

// awaitBuilds has the active brokers build their logs, and returns their epochs. It asks all of them until the last has finished,
// because a broker discards logs that nobody asks about.
func (s *Service) awaitBuilds(ctx context.Context, order buildOrder) (map[int32]int64, error) {
	for {
		img, epochs, orders := s.o.Cluster.Image(), map[int32]int64{}, map[int32]buildRequest{}
		for _, a := range order.Topic.Assignment {
			for _, id := range a.Replicas {
				if b := img.Broker(id); b != nil && b.Active() {
					epochs[id], orders[id] = b.Epoch, buildRequest{buildOrder: order}
				}
			}
		}
		for id := range orders {
			if isStalledSpare(img, id, order.Topic, epochs) {
				delete(epochs, id)
				delete(orders, id)
			}
		}
		done, err := undeleteCall.AskEach(ctx, s.o.Calls, orders)
		if errors.Is(err, rpc.ErrUnknownCall) {
			return nil, fmt.Errorf("a broker has no remote.storage.url: %w", err)
		}
		if rpc.AllAre(err, rpc.ErrNoResponse) && s.awaitInactive(ctx, epochs) {
			continue // without that broker, as if it had been away from the start
		}
		if err != nil || !slices.Contains(done, false) {
			return epochs, err
		}
	}
}

// isStalledSpare says that a builder has a stalled log directory, and that each of its partitions has a builder without one. An undelete
// does not wait for such a broker, which copies the logs later.
func isStalledSpare(img *metadata.Image, broker int32, t metadata.NewTopic, builders map[int32]int64) bool {
	stalled := func(id int32) bool { return img.Broker(id) != nil && img.Broker(id).Degradation() == metadata.Stalled }
	healthy := func(id int32) bool {
		_, builds := builders[id]
		return builds && !stalled(id)
	}
	return stalled(broker) && !slices.ContainsFunc(t.Assignment, func(a metadata.PartitionAssignment) bool {
		return slices.Contains(a.Replicas, broker) && !slices.ContainsFunc(a.Replicas, healthy)
	})
}

// cancelBuilds frees the disks for the next attempt. It must not be called once the controller may create the topic.
func (s *Service) cancelBuilds(ctx context.Context, topic metadata.NewTopic) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	requests := map[int32]metadata.ID{}
	for _, a := range topic.Assignment {
		for _, id := range a.Replicas {
			requests[id] = topic.ID
		}
	}
	_, _ = cancelBuildCall.AskEach(ctx, s.o.Calls, requests) // the lease ends the builds of the brokers that fail
}

// awaitInactive reports whether one of the brokers is fenced or shuts down within a session timeout. A broker's connections end before
// the metadata says so.
func (s *Service) awaitInactive(ctx context.Context, epochs map[int32]int64) bool {
	waiting, cancel := context.WithTimeout(ctx, s.o.Config.Duration("broker.session.timeout.ms"))
	defer cancel()
	return s.o.Cluster.Await(waiting, func(img *metadata.Image) bool { return anyInactive(img, epochs) }) == nil && ctx.Err() == nil
}

func anyInactive(img *metadata.Image, epochs map[int32]int64) bool {
	for id, epoch := range epochs {
		if b := img.Broker(id); b == nil || !b.Active() || b.Epoch != epoch {
			return true
		}
	}
	return false
}
