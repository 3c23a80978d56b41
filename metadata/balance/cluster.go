package balance

import "fmt"

// Cluster is what the planner knows.
type Cluster struct {
	Brokers []Broker
	// Partitions has the partitions of each topic next to each other. A replica on a broker that is not in Brokers stays where it is.
	Partitions []Partition
	// Agreed decides which of the brokers that differ are right.
	Agreed Agreement
}

// Broker is a broker as the planner sees it.
type Broker struct {
	ID   int32
	Rack string
	// Down and Cordoned brokers get no replicas. Draining and Lost brokers are emptied.
	Down, Cordoned, Draining, Lost bool
	// Capacity is the size of the broker's disks, or 0 if it is unknown. Used includes what running moves have yet to copy
	// to the broker, and Outgoing is what they will remove from it.
	Capacity, Used, Outgoing int64
	// HighPercent is the broker's own high mark, or 0 for that of the Settings.
	HighPercent int
	// CordonedCapacity is the size of the disks that are not in Capacity because they are cordoned. They keep their replicas, and so
	// count for the broker's share.
	CordonedCapacity int64
	// LargestRoom is the most that one of the disks can take below the high mark. DrainRoom is what that disk can take for a drain,
	// or 0 if the broker has only that disk.
	LargestRoom, DrainRoom int64
	// High says that a disk is above the high mark.
	High bool
	// DirExcess is how many bytes have to leave a disk that is above the high mark, because the broker's other disks cannot take
	// its replicas. Partition.InHighDir names these replicas.
	DirExcess int64
	// Lagging says that a replica of the broker has just fallen out of an ISR. Moves to the broker would wait, so it is chosen last.
	Lagging bool
	// Full says that the broker counts as Down only because a log directory is full.
	Full bool
	// Stopped says that the broker is not running, so that it may have missed a change of the settings.
	Stopped bool
	// Listeners has the security protocol of each listener, TopicDefaults the default of each topic setting, and CommonSettings the
	// settings of the authorizer, the bucket and the coordinators. They are nil if they are unknown. See Likeness.
	Listeners, TopicDefaults, CommonSettings map[string]string
}

// UsedPercent is the used share of the broker's disks, or 0 if their size is unknown.
func (b *Broker) UsedPercent() int {
	if b.Capacity <= 0 {
		return 0
	}
	return int(100 * float64(b.Used) / float64(b.Capacity))
}

// Partition is a partition as the planner sees it.
type Partition struct {
	Topic  string
	Number int32
	// Size is the size of one replica.
	Size int64
	// Replicas has the preferred leader first. During a reassignment it is the target.
	Replicas []int32
	// Lost are the replicas to rebuild although their brokers are not lost.
	Lost []int32
	// InHighDir are the replicas on the disks of Broker.DirExcess.
	InHighDir []int32
	// Moving says that the balancer is moving the partition. It is planned again when that move has ended.
	Moving bool
	// Blocked is why no replica can move now: NoLeader, Reassigning or Stuck. It is empty otherwise.
	Blocked ObstacleKind
	// Pinned partitions move only for a drain or for healing.
	Pinned bool
	// UnderReplicated partitions do not move for an even spread, and only UnderMinISR partitions are healed during an outage.
	UnderReplicated, UnderMinISR bool
	// Resting partitions have moved lately. They are not swapped for bytes, because sizes change all the time.
	Resting bool
	// Avoid are the brokers to which a move of the partition has just failed.
	Avoid []int32
	// Returns are the replicas that healing has moved, and whose former brokers are back.
	Returns []Return
	// TopicConfigs are the topic's own settings. The map is not written.
	TopicConfigs map[string]string
	// Factor is the number of replicas that the partition should get, or 0. OutOfSync are the replicas to remove first for a lower Factor.
	Factor    int
	OutOfSync []int32
	// Internal says that the brokers keep the topic for themselves. Its missing replicas may fill a disk as far as a drain does.
	Internal bool
	// Shrinking is set if the partition has a default replication factor, and a drain leaves fewer brokers than it has replicas.
	Shrinking *Shrinking
}

// Shrinking lets a drain drop the replicas for which no broker is left.
type Shrinking struct {
	// Factor is the number of replicas afterwards.
	Factor int
	// Problem says in sentences what forbids that factor, or is empty.
	Problem string
	// OutOfSync are the remaining replicas that the drain has to wait for.
	OutOfSync []int32
}

// Return undoes healing: the replica on broker From belongs on broker To.
type Return struct{ From, To int32 }

// Settings say what a plan may do besides emptying the brokers that are draining or lost.
type Settings struct {
	// HighPercent is log.dir.high.percent, for brokers without a mark of their own. See Broker.LimitPercent.
	HighPercent int
	// Space moves replicas off brokers that are High.
	Space bool
	// Even spreads each partition across racks, and evens out replicas, bytes and leaders once they are far enough apart.
	Even bool
	// Eager evens out small differences too. It is for finishing what an earlier plan has begun.
	Eager bool
	// Outage says that so many brokers are down that they will probably come back.
	Outage bool
	// Return carries out the Returns of partitions.
	Return bool
	// IgnoreDifferences lets a drain and healing use a broker that is unlike the partition's brokers, if there is no other.
	IgnoreDifferences bool
}

// LimitPercent is how full a move may make a broker: to the high mark, and for a drain halfway from there to full. An operator
// has asked for the drain, which takes that room only where no broker has other room.
func (b *Broker) LimitPercent(reason Reason) int {
	if reason == ForDrain {
		return (b.HighPercent + 100) / 2
	}
	return b.HighPercent
}

// Result is a plan. Its moves can be carried out in any order, and no partition has more than one.
type Result struct {
	// Moves has the most urgent first.
	Moves     []Move
	Obstacles []Obstacle
	// Held says in sentences why the racks keep the plan from evening out the cluster, or is empty.
	Held string
}

// Copies says whether moves for the reason copy records.
func (r Reason) Copies() bool { return r != ForLeaders }

// Optional says whether moves for the reason only make the cluster more even.
func (r Reason) Optional() bool {
	return r != ForHealing && r != ForDrain && r != ForSpace && r != ForFactor
}

// Reasons returns all reasons, the most urgent first.
func Reasons() []Reason {
	return []Reason{ForHealing, ForDrain, ForSpace, ForFactor, ForReturn, ForRacks, ForCounts, ForBytes, ForLeaders}
}

// ObstacleKinds returns all kinds of obstacles.
func ObstacleKinds() []ObstacleKind {
	return []ObstacleKind{TooFewBrokers, TooLittleRoom, NoLeader, Pinned, Reassigning, Outage, Stuck, Unlike, OutOfSync}
}

// noSpaceMessage is the message of TooLittleRoom. It names the emptiest of the brokers that could otherwise take the replica.
func noSpaceMessage(b *Broker, reason Reason) string {
	none := "No other broker has room for the replica. "
	if reason == ForReturn {
		none = "The replica was healed, and its former broker has no room for it. "
	}
	if b.Full {
		return none + fmt.Sprintf("Broker %d has a full log directory. Free space there, or add a broker with more room.", b.ID)
	}
	limit := b.LimitPercent(reason)
	if reason == ForSpace || reason == ForReturn {
		limit = max(0, limit-MarginPercent)
	}
	return none + fmt.Sprintf("The disks of broker %d are %d%% used, and such moves may fill them to %d%%. "+
		"Free space, add a broker with more room, or raise log.dir.high.percent.", b.ID, b.UsedPercent(), limit)
}

func (k ObstacleKind) message() string {
	switch k {
	case TooFewBrokers:
		return "No other broker can take the replica: the others have one already, are down or cordoned, or are in the wrong rack. " +
			"Add or start a broker, or lower the replication factor."
	case NoLeader:
		return "The partition has no leader to copy from. Start a broker that has a replica."
	case Pinned:
		return "Somebody chose the replicas of the partition. Reassign it yourself, or unpin its topic."
	case Reassigning:
		return "Somebody else is reassigning the partition. Wait for that reassignment, or cancel it."
	case Outage:
		return "More than a third of the brokers or a whole rack is down, or was until lately, and the partition still has min.insync.replicas. " +
			"Drain the brokers that will not return."
	}
	return "A move of the partition could not end and was cancelled. The balancer will try again; see the logs of the brokers."
}
