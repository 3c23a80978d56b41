package console

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// Balancer describes the moves of the balancer. It fails with CLUSTER_AUTHORIZATION_FAILED for a viewer who may not describe the
// cluster. A Status lists a bounded number of moves and obstacles, so the page does not grow with the cluster's partitions.
type Balancer interface {
	BalanceStatus(ctx context.Context, who Viewer) (*balance.Status, error)
}

type balanceBody struct {
	*balance.Status
	Label status
	// Busy are the brokers with moves, obstacles or a healing that is due.
	Busy          []balance.BrokerStatus
	MoveRows      []balance.MoveStatus
	MovePager     pager
	ObstacleRows  []obstacleRow
	ObstaclePager pager
	// MoreMoves and MoreObstacles are not listed.
	MoreMoves, MoreObstacles int
}

// balance is nil if there is no balancer, or if the viewer may not see it.
func (v *visit) balance() *balanceBody {
	if v.site.o.Balancer == nil {
		return nil
	}
	if v.outdated() {
		v.notice("The balancer is not shown: it needs a quorum.")
		return nil
	}
	s, err := v.site.o.Balancer.BalanceStatus(v.Context(), v.who)
	if err != nil {
		if !errors.Is(err, kerr.ClusterAuthorizationFailed) {
			v.notice("The balancer is not shown: %s", reason(err))
		}
		return nil
	}
	hidden := func(topic string) bool { return v.sees != nil && !v.sees(topic) }
	moves := slices.DeleteFunc(slices.Clone(s.Moves), func(m balance.MoveStatus) bool { return hidden(m.Topic) })
	obstacles := slices.DeleteFunc(slices.Clone(s.Obstacles), func(o balance.Obstacle) bool { return hidden(o.Topic) })
	b := &balanceBody{Status: s, Label: balanceLabel(s), MoreMoves: s.Running + s.Planned - len(moves), MoreObstacles: s.Blocked - len(obstacles)}
	b.MoveRows, b.MovePager = paginateBy(v, "moves", records.Whole(moves))
	b.ObstacleRows, b.ObstaclePager = paginateBy(v, "obstacles", records.Whole(byReason(obstacles)))
	b.Busy = slices.DeleteFunc(slices.Clone(s.Brokers), func(b balance.BrokerStatus) bool {
		return b.MovesIn+b.MovesOut+b.Blocked == 0 && b.HealsInSeconds == nil
	})
	return b
}

// obstacleRow has the replicas of a broker that cannot move for the same reason.
type obstacleRow struct {
	Broker      int32
	Message     string
	First, More []partition
}

func byReason(obstacles []balance.Obstacle) (rows []obstacleRow) {
	const shown = 3
	for _, o := range obstacles {
		i := slices.IndexFunc(rows, func(r obstacleRow) bool { return r.Broker == o.Broker && r.Message == o.Message })
		if i < 0 {
			i, rows = len(rows), append(rows, obstacleRow{Broker: o.Broker, Message: o.Message})
		}
		if r, p := &rows[i], (partition{o.Topic, o.Partition}); len(r.First) < shown {
			r.First = append(r.First, p)
		} else {
			r.More = append(r.More, p)
		}
	}
	return rows
}

func balanceLabel(s *balance.Status) status {
	switch {
	case s.State == balance.Paused:
		return status{"Paused", "off"}
	case s.State == balance.Moving:
		return status{"Moving", "ok"}
	case s.State == balance.Waiting:
		return status{"Waiting", "off"}
	case s.Blocked > 0:
		return status{"Blocked", "warn"}
	}
	return status{"Idle", "ok"}
}

// progressBar is a balance.Progress for a page. Left is empty without an estimate.
type progressBar struct {
	Done, Total int64
	Left        string
}

func newProgressBar(p balance.Progress) progressBar {
	bar := progressBar{Done: p.BytesDone, Total: p.BytesDone + p.BytesLeft}
	if p.SecondsLeft > 0 {
		bar.Left = seconds(p.SecondsLeft)
	}
	return bar
}

func seconds(n int64) string {
	const century = 100 * 365 * 24 * 3600 // more would overflow a Duration
	return ago(time.Duration(min(n, century)) * time.Second)
}

// Heals is the state of a broker's healing, or empty.
func (*balanceBody) Heals(b balance.BrokerStatus) string { return b.Healing(seconds) }

// Why explains the reason of a move.
func (*balanceBody) Why(reason balance.Reason) string {
	if text, ok := moveReasons[reason]; ok {
		return text
	}
	return string(reason)
}

var moveReasons = map[balance.Reason]string{
	balance.ForHealing: "Lost replica", balance.ForDrain: "Drain", balance.ForSpace: "Disk space", balance.ForRacks: "Racks",
	balance.ForCounts: "Replica counts", balance.ForBytes: "Disk usage", balance.ForLeaders: "Leader counts", balance.ForReturn: "Return after healing",
	balance.ForFactor: "Replication factor",
}
