package etcdembed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/storage"
	"go.etcd.io/etcd/server/v3/storage/mvcc"

	"github.com/gregor-broker/gregor/metadata"
)

const (
	// lookInterval is the time between two looks at the size of the database.
	lookInterval = 10 * time.Second
	// tightRevisions is the history that is kept while the database is more than
	// half full. Whoever watches from further back lists everything anew.
	tightRevisions = 100
	// worthwhile is how much of the database must be free, and more than is in
	// use, to be given back: that stops the member while it copies what is in use.
	worthwhile = 64 << 20
	// allocatedAhead is how much the database can grow on a volume that another program has filled.
	allocatedAhead = 1 << 20
	// changeTimeout bounds what the members have to agree on.
	changeTimeout = 5 * time.Second
)

// spaceKeeper keeps the database of a member from reaching its quota. At the quota etcd rejects every write, and does so
// permanently, because the alarm stays when space is free again.
type spaceKeeper struct {
	server *etcdserver.EtcdServer
	// quota is where the database counts as full. etcd itself rejects writes only after the reserve.
	quota, reserve int64
	// responds reports whether the member at an address is running.
	responds func(ctx context.Context, address string) bool
	// crowded and full are what was said in the log last.
	crowded, full bool

	mu sync.Mutex
	// least is the size of the database after it was defragmented last.
	least int64
}

// Space says how full this member's database is.
func (s *Store) Space() metadata.Space { return s.space.space() }

func (r *spaceKeeper) space() metadata.Space {
	s := metadata.Space{Used: r.server.Backend().Size(), Quota: r.quota}
	s.Full = r.reserve > 0 && s.Used >= s.Quota
	for _, a := range r.server.Alarms() {
		s.Full = s.Full || a.Alarm == etcdserverpb.AlarmType_NOSPACE
	}
	return s
}

// keepSpace maintains the database until ctx ends.
func (s *Store) keepSpace(ctx context.Context) {
	ticker := time.NewTicker(lookInterval)
	defer ticker.Stop()
	for {
		if err := s.space.make(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn().Err(err).Msg("cannot make room in the metadata database")
		}
		s.report()
		// etcd ends the process when a write finds no space, and its database is a sparse file. Without these blocks the member only
		// stops sooner on a full volume.
		_ = allocate(filepath.Join(s.dir, "member", "snap", "db"), s.space.server.Backend().Size()+allocatedAhead)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		case <-s.server.Server.StopNotify():
			return
		}
	}
}

// report logs when the database becomes crowded or full, and when that is over.
func (s *Store) report() {
	now := s.space.space()
	if now.Full != s.space.full || now.Crowded() != s.space.crowded {
		level, text := zerolog.InfoLevel, "the metadata database has room"
		switch {
		case now.Full:
			level, text = zerolog.ErrorLevel, "the metadata database is full, and new topics, ACLs, users and quotas are rejected: raise metadata.etcd.quota.bytes of all controllers and restart them"
		case now.Crowded():
			level, text = zerolog.WarnLevel, "the metadata database is nearly full: raise metadata.etcd.quota.bytes of all controllers"
		}
		s.log.WithLevel(level).Int64("bytes", now.Used).Int64("quota", now.Quota).Msg(text)
	}
	s.space.full, s.space.crowded = now.Full, now.Crowded()
}

// make makes room where there is little, and lifts the alarm where there is enough.
func (r *spaceKeeper) make(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	b := r.server.Backend()
	var err error
	if b.SizeInUse() > r.quota/2 {
		err = r.forget(ctx, tightRevisions)
	}
	if b.SizeInUse() > r.quota/4*3 {
		err = errors.Join(err, r.forget(ctx, 0)) // few revisions may be large
	}
	// What was just forgotten does not count as free yet; hence the look at how
	// the database grew since the last time.
	size := b.Size()
	free := size - b.SizeInUse()
	if free > worthwhile && free > size/2 || size > r.quota/2 && max(free, size-r.least) > size/8 {
		if e := b.Defrag(); e != nil {
			err = errors.Join(err, fmt.Errorf("defragment: %w", e))
		}
		r.least = b.Size()
	}
	return errors.Join(err, r.lift(ctx))
}

// forget compacts the history but for the last revisions.
func (r *spaceKeeper) forget(ctx context.Context, keep int64) error {
	upTo := r.server.KV().Rev() - keep
	if upTo <= 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	_, err := r.server.Compact(ctx, &etcdserverpb.CompactionRequest{Revision: upTo, Physical: true})
	if err != nil && !errors.Is(err, mvcc.ErrCompacted) {
		return fmt.Errorf("compact: %w", err)
	}
	return nil
}

// mayLift says whether this member ends the alarm of a member. With a tenth of its quota free it
// ends its own, and that of one that is down: that one raises another if it comes back full.
func (r *spaceKeeper) mayLift(ctx context.Context, id types.ID) bool {
	m := r.server.Cluster().Member(id)
	switch {
	case m == nil:
		return true
	case r.server.Backend().Size() > (r.quota+r.reserve)/10*9:
		return false
	}
	return id == r.server.MemberID() || !r.responds(ctx, addressOf(m.PeerURLs[0]))
}

// lift ends the alarms that this member may end. Any alarm stops the writes of all members.
func (r *spaceKeeper) lift(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	var errs []error
	for _, a := range r.server.Alarms() {
		if a.Alarm != etcdserverpb.AlarmType_NOSPACE || !r.mayLift(ctx, types.ID(a.MemberID)) {
			continue
		}
		_, err := r.server.Alarm(ctx, &etcdserverpb.AlarmRequest{
			Action: etcdserverpb.AlarmRequest_DEACTIVATE, MemberID: a.MemberID, Alarm: etcdserverpb.AlarmType_NOSPACE,
		})
		if err != nil {
			errs = append(errs, fmt.Errorf("lift the alarm: %w", err))
		}
	}
	return errors.Join(errs...)
}

func newSpaceKeeper(server *etcdserver.EtcdServer, quota, reserve int64) *spaceKeeper {
	return &spaceKeeper{server: server, quota: quotaOrDefault(quota), reserve: reserve}
}

func quotaOrDefault(quota int64) int64 { return cmp.Or(quota, storage.DefaultQuotaBytes) }
