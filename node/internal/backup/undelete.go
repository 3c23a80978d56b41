package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"time"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
)

// An undelete makes a new topic from a restore point while the cluster runs. The broker that gets the request places the replicas
// and has their brokers build the logs aside (undelete_build.go). Only then does the controller create the topic, and each broker
// takes the log that it has built instead of an empty one. So nothing is stored about an undelete that fails. The cleanup
// asks the brokers about their builds, and leaves a restore point alone that expires meanwhile.

const (
	// The search for a deleted topic reads each of the newest singleSteps restore points, and then one in longestStride.
	singleSteps   = 60
	longestStride = 16
	// createTimeout bounds the creation of the topic. It is well below buildLease.
	createTimeout = 30 * time.Second
)

// UndeleteRequest is the body of gregor topic undelete.
type UndeleteRequest struct {
	Topic string `json:"topic"`
	// As is the name of the new topic, if that is not Topic.
	As string `json:"as,omitempty"`
	// At selects the restore point. Without it, the last restore point that has the deleted topic is used.
	At time.Time `json:"at,omitzero"`
}

// Undeleted is the result of an undelete.
type Undeleted struct {
	Topic      string    `json:"topic"`
	Partitions int       `json:"partitions"`
	Time       time.Time `json:"restorePointTime"`
	// Behind describes the partitions that the restore point has in an older state.
	Behind []string `json:"behind,omitempty"`
	// RetentionMs is the former retention.ms, if the new topic has -1 in its place.
	RetentionMs *int64 `json:"retentionMs,omitempty"`
}

// Undelete creates a topic with the settings and records that a topic had at a restore point. It returns when the topic exists.
func (s *Service) Undelete(ctx context.Context, req UndeleteRequest) (*Undeleted, error) {
	img, name := s.o.Cluster.Image(), req.As
	if name == "" {
		name = req.Topic
	}
	switch {
	case metadata.NameProblem(name) != "":
		return nil, errors.New(metadata.NameProblem(name))
	case s.o.IsOwnTopic(name):
		return nil, fmt.Errorf("%s belongs to the brokers: choose another name with --as", name)
	case img.Topic(name) != nil:
		return nil, fmt.Errorf("the topic %s exists: delete it, or choose another name with --as", name)
	}
	p, err := s.findTopic(ctx, img, req)
	if err != nil {
		return nil, err
	}
	old := p.image.Topic(req.Topic)
	u, err := planUndeletion(img, p, old, name)
	if err != nil {
		return nil, err
	}
	retentionMs := suspendRetention(u.Topic.Configs, s.o.Config.Topic(old.Configs))
	order := buildOrder{
		Point: p.Name, Deleted: old.ID, Topic: u.Topic, LeaderEpoch: u.LeaderEpoch - 1,
		NowMs: s.o.Now().UnixMilli(), ElapsedMs: max(s.o.Now().UnixMilli()-p.TakenMs, 0),
	}
	if u.Builders, err = s.awaitBuilds(ctx, order); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if len(u.Tiers) > 0 {
		if err := s.checkPointKept(ctx, p); err != nil {
			return nil, err
		}
	}
	result, err := s.o.Cluster.Undelete(ctx, u)
	if err != nil {
		return nil, fmt.Errorf("the controller has not confirmed the topic, which may exist all the same: %w", err)
	}
	if result.Err != nil {
		return nil, errors.New(result.Message)
	}
	s.o.Log.Info().Str("topic", name).Str("deleted_topic", req.Topic).Str("restore_point", p.Name).Msg("undeleted a topic")
	return &Undeleted{Topic: name, Partitions: len(old.Partitions), Time: p.taken(), Behind: p.behind(p.cutsOf(req.Topic)), RetentionMs: retentionMs}, nil
}

// checkPointKept is for a topic that goes on using objects of its restore point. A cleanup may have missed the undelete, because the
// brokers that build were fenced for a time. A cleanup deletes the restore point before its objects.
func (s *Service) checkPointKept(ctx context.Context, p *Point) error {
	_, err := remote.Stat(ctx, &patientStore{Store: s.o.Bucket, log: s.o.Log}, pointsFolder(p.image.ClusterID)+p.Name)
	if errors.Is(err, remote.ErrNotFound) {
		return fmt.Errorf("the restore point of %s has expired during the undelete", formatTime(p.taken()))
	}
	return err
}

// findTopic returns the restore point of a request. It leaves out the restore points that a cleanup may be deleting.
func (s *Service) findTopic(ctx context.Context, img *metadata.Image, req UndeleteRequest) (found *Point, _ error) {
	listed, err := listPoints(ctx, s.o.Bucket, img.ClusterID, 0)
	if err != nil {
		return nil, err
	}
	if oldest, ok := oldestKept(img.Backup(), listed, s.o.Config.Duration("remote.storage.keep.ms")); ok && img.Backup().OwnFrom <= numberOf(oldest) {
		listed = slices.DeleteFunc(listed, func(p Listed) bool { return p.Name < oldest })
	}
	if !req.At.IsZero() {
		if found, _, err = lastUpTo(ctx, s.o.Bucket, img.ClusterID, listed, req.At); err == nil && (found == nil || found.image.Topic(req.Topic) == nil) {
			err = fmt.Errorf("found no restore point of %s with a topic %q", formatTime(req.At), req.Topic)
		}
		return found, err
	}
	lastWith(len(listed), func(i int) bool {
		var p *Point
		if err == nil {
			p, err = listed[i].read(ctx, s.o.Bucket, img.ClusterID)
		}
		if err != nil {
			return true // ends the search
		}
		if t := p.image.Topic(req.Topic); t != nil && img.TopicByID(t.ID) == nil {
			found = p
		}
		return found == p
	})
	if err == nil && found == nil {
		err = fmt.Errorf("found no restore point with a deleted topic %q; if the topic existed only briefly, give a time of its life with --at", req.Topic)
	}
	return found, err
}

// lastWith looks for the last of n items that has a property, which holds for one range of the items. It goes back in single steps, then
// in strides, and then bisects, so the last call of has that returns true is for the result. It may miss a range within a stride.
func lastWith(n int, has func(i int) bool) {
	for lacks := n; lacks > 0; {
		i := lacks - 1
		if n-lacks >= singleSteps {
			i = max(lacks-longestStride, 0)
		}
		if has(i) {
			sort.Search(lacks-i-1, func(later int) bool { return !has(i + 1 + later) })
			return
		}
		lacks = i
	}
}

// planUndeletion places the new topic. A backed-up topic is downloaded and copied anew, and a tiered one takes over the folder.
func planUndeletion(img *metadata.Image, p *Point, old *metadata.Topic, name string) (u metadata.Undeletion, _ error) {
	if len(p.cutsOf(old.Name)) < len(old.Partitions) {
		return u, fmt.Errorf("the restore point lacks the records of %s, because remote.backup.enable was not set", old.Name)
	}
	random := rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64()))
	first := old.Partitions[0]
	replicas, problem := metadata.Place(img.Brokers(), len(old.Partitions), min(len(first.Replicas)-len(first.Adding), len(img.Brokers())), random)
	if problem != "" {
		return u, errors.New(problem)
	}
	id := metadata.NewID(func(b []byte) {
		for i := range b {
			b[i] = byte(random.Uint32())
		}
	})
	u.Topic = metadata.NewTopic{Name: name, ID: id, Partitions: -1, ReplicationFactor: -1, Configs: map[string]*string{}}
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
	return u, nil
}

// suspendRetention keeps the records from expiring as soon as they are back: they have aged since the restore point. It returns the
// retention.ms that it has replaced, or nil.
func suspendRetention(configs map[string]*string, old config.TopicConfig) *int64 {
	if !old.Delete || old.RetentionMs < 0 {
		return nil
	}
	configs["retention.ms"] = new("-1")
	if old.RemoteStorage && !old.RemoteCopyDisable { // the local limit would follow the total one
		localMs, _ := old.EffectiveLocalRetention()
		configs["local.retention.ms"] = new(fmt.Sprint(localMs))
	}
	return &old.RetentionMs
}

// awaitBuilds has the active brokers build their logs, and returns their epochs. It asks all of them until the last has finished,
// because a broker discards logs that nobody asks about.
func (s *Service) awaitBuilds(ctx context.Context, order buildOrder) (map[int32]int64, error) {
	for {
		img, epochs, orders := s.o.Cluster.Image(), map[int32]int64{}, map[int32]buildQuestion{}
		for _, a := range order.Topic.Assignment {
			for _, id := range a.Replicas {
				if b := img.Broker(id); b != nil && b.Active() {
					epochs[id], orders[id] = b.Epoch, buildQuestion{buildOrder: order}
				}
			}
		}
		done, err := undeleteCall.AskEach(ctx, s.o.Calls, orders)
		if rpc.AllAre(err, rpc.ErrNoResponse) && s.awaitInactive(ctx, epochs) {
			continue // without that broker, as if it had been away from the start
		}
		if err != nil || !slices.Contains(done, false) {
			return epochs, err
		}
	}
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
