package balancer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

var reportCall = rpc.DefineAs[ReportRequest, Report](rpc.Question, "balanceReport")

const reportTimeout = 5 * time.Second

// ReportRequest asks a broker for its Report. Sizes never go to the metadata store.
type ReportRequest struct {
	// Sizes asks for all partitions that the broker leads or is the preferred leader of, and for a new measurement of its disks.
	// Every plan begins with such a request.
	Sizes bool `json:"sizes,omitempty"`
	// NeedsRoom has the brokers that should delete their obsolete logs, because a replica that has to move finds no room.
	NeedsRoom []int32 `json:"needsRoom,omitempty"`
}

// Report is what a broker says of its disks and logs.
type Report struct {
	// Disks are the log directories that are online.
	Disks []Disk `json:"disks"`
	// HighPercent is the broker's log.dir.high.percent.
	HighPercent int `json:"highPercent,omitempty"`
	// Bytes is the size of all logs.
	Bytes int64 `json:"bytes"`
	// Logs has the partition, the size and the end offset of some logs, by topic id. Partitions that are being reassigned are always there.
	Logs map[string][][3]int64 `json:"logs,omitempty"`
	// Joining has the partition and the index in Disks of each log that a reassignment is adding, by topic id.
	Joining map[string][][2]int `json:"joining,omitempty"`
	// FailedDirs counts the log directories that are offline.
	FailedDirs int `json:"failedDirs,omitempty"`
	// Behind has the partition, the size and the index in Disks of each of the other logs that are outside their ISRs, by topic id.
	// Promised has, by index in Disks, what the broker's moves between directories have yet to copy. The controller adds what the logs
	// in Behind lack.
	Behind   map[string][][3]int64 `json:"behind,omitempty"`
	Promised map[int]int64         `json:"promised,omitempty"`
	// DirExcess is how many bytes should leave a log directory above the high mark that the broker cannot relieve by itself, and
	// InHighDir has the partitions in that directory, by topic id.
	DirExcess int64            `json:"dirExcess,omitempty"`
	InHighDir map[string][]int `json:"inHighDir,omitempty"`
	// Throttle is the broker's balancer.throttle.bytes.per.second.
	Throttle int64 `json:"throttle,omitempty"`
	// ObsoleteLogs counts the strays that the broker is going to delete.
	ObsoleteLogs int `json:"obsoleteLogs,omitempty"`
}

// Disk is one log directory.
type Disk struct {
	// Capacity is 0 if it is unknown.
	Capacity int64 `json:"capacity"`
	Free     int64 `json:"free"`
	Cordoned bool  `json:"cordoned,omitempty"`
	// Reserve is the free space below which the directory is full.
	Reserve int64 `json:"reserve,omitempty"`
}

// mark is the disk's high mark: log.dir.high.percent, or less if that would not leave twice the reserve free. A directory stays
// full until that much is free, so a full directory is above its mark. Halfway from there to 100%, a drain still leaves the reserve.
func (d Disk) mark(highPercent int) int {
	if d.Capacity <= 0 {
		return highPercent
	}
	return max(1, min(highPercent, int(100-200*float64(d.Reserve)/float64(d.Capacity))))
}

// freeBytesBelow returns how many bytes the disk can take until a percentage of it is used. The result is negative for a
// fuller disk.
func (d Disk) freeBytesBelow(percent int) int64 {
	return int64(float64(d.Capacity)*float64(percent)/100) - (d.Capacity - d.Free)
}

// limit is how full a move may make the disk.
func (d Disk) limit(highPercent int, reason balance.Reason) int {
	return (&balance.Broker{HighPercent: d.mark(highPercent)}).LimitPercent(reason)
}

// maxCapacity keeps sums of disks from overflowing. Elastic file systems report 8 EiB.
const maxCapacity = 1 << 50

// bounded returns the disk with at most maxCapacity.
func (d Disk) bounded() Disk {
	if d.Capacity > maxCapacity {
		used := min(d.Capacity-d.Free, maxCapacity)
		d.Capacity, d.Free = maxCapacity, maxCapacity-used
	}
	return d
}

// highPercent is a broker's log.dir.high.percent.
func (s *brokerReports) highPercent(img *metadata.Image, broker int32, controllersPercent int) int {
	percent := cmp.Or(s.reports[broker].HighPercent, controllersPercent)
	// The metadata has a change of the key before the broker reports it.
	for _, name := range []string{"", strconv.Itoa(int(broker))} {
		value := img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker, Name: name})[highKey]
		if n, ok := text.IntValue(value); ok {
			percent = n
		}
	}
	return percent
}

// disks returns a broker's disks as they will be when all copies have ended, apart from those of reassignments.
func (s *brokerReports) disks(broker int32) []Disk {
	report := s.reports[broker]
	disks := make([]Disk, len(report.Disks))
	for i, d := range report.Disks {
		disks[i] = d.bounded()
		disks[i].Free -= report.Promised[i]
	}
	return disks
}

// space returns a broker's disks as the planner sees them. Cordoned directories give room only if there are no others.
func (s *brokerReports) space(img *metadata.Image, broker int32, controllersPercent int) (b balance.Broker) {
	disks, percent := s.disks(broker), s.highPercent(img, broker, controllersPercent)
	var marks int64 // weighted by capacity
	allCordoned := !slices.ContainsFunc(disks, func(d Disk) bool { return !d.Cordoned })
	for _, d := range disks {
		switch {
		case d.Capacity <= 0:
		case d.Cordoned && !allCordoned:
			b.CordonedCapacity += d.Capacity
		default:
			freeBytes := d.freeBytesBelow(d.mark(percent))
			if b.Capacity == 0 || freeBytes > b.LargestRoom {
				b.LargestRoom, b.DrainRoom = freeBytes, cmp.Or(d.freeBytesBelow(d.limit(percent, balance.ForDrain)), -1)
			}
			b.Capacity, b.Used, b.High = b.Capacity+d.Capacity, b.Used+d.Capacity-d.Free, b.High || freeBytes < 0
			marks += d.Capacity * int64(d.mark(percent))
		}
	}
	if b.HighPercent = percent; b.Capacity > 0 {
		b.HighPercent = int(marks / b.Capacity)
	}
	return b
}

// brokerReports has what the brokers have reported.
type brokerReports struct {
	at, sizesAt time.Time
	// reports has the last report of each broker, without its Logs.
	reports map[int32]Report
	// silent are the brokers that are up and did not respond.
	silent []int32
	sizes  map[metadata.PartitionID]int64
	// joining are the logs that reassignments are filling.
	joining map[replicaID]logState
	// joiningDisks has the index of the disk of each of these logs.
	joiningDisks map[replicaID]int
	// inHighDir has the logs of Report.InHighDir.
	inHighDir map[replicaID]bool
}

type replicaID struct {
	metadata.PartitionID
	broker int32
}

type logState struct{ size, end int64 }

type reportResponse struct {
	broker int32
	report Report
	err    error
}

func newBrokerReports() *brokerReports {
	return &brokerReports{reports: map[int32]Report{}, sizes: map[metadata.PartitionID]int64{}}
}

// askBrokers returns the responses that arrive in time from the brokers that are up.
func (b *Balancer) askBrokers(ctx context.Context, img *metadata.Image, request ReportRequest) map[int32]reportResponse {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	up := slices.DeleteFunc(slices.Clone(img.Brokers()), func(broker *metadata.Broker) bool { return !isUp(broker) })
	arrivals := make(chan reportResponse, len(up))
	for _, broker := range up {
		go func() { // not waited for: this broker's own disk may hang
			a := reportResponse{broker: broker.ID}
			a.report, a.err = reportCall.Ask(ctx, b.Calls, broker.ID, request)
			arrivals <- a
		}()
	}
	responses := map[int32]reportResponse{}
	for len(responses) < len(up) && ctx.Err() == nil {
		select {
		case a := <-arrivals:
			responses[a.broker] = a
		case <-ctx.Done():
		}
	}
	return responses
}

// take replaces what the brokers have reported before. A partition that nobody reports keeps its size.
func (s *brokerReports) take(img *metadata.Image, responses map[int32]reportResponse, now time.Time) {
	s.at, s.silent, s.joining, s.joiningDisks = now, nil, map[replicaID]logState{}, map[replicaID]int{}
	s.inHighDir = map[replicaID]bool{}
	maps.DeleteFunc(s.reports, func(id int32, _ Report) bool { return img.Broker(id) == nil })
	for _, b := range img.Brokers() {
		switch a, responded := responses[b.ID]; {
		case !isUp(b):
		case !responded || a.err != nil:
			s.silent = append(s.silent, b.ID)
		default:
			s.takeLogs(img, b.ID, a.report.Logs)
			s.takeDisks(b.ID, &a.report)
			a.report.Logs, a.report.Joining, a.report.InHighDir = nil, nil, nil
			s.reports[b.ID] = a.report
		}
	}
	for broker, report := range s.reports { // only now are all sizes known
		s.reports[broker] = s.withBacklog(report)
	}
}

// withBacklog adds Behind to Promised. For example, a broker that returns with an empty disk is about to fill that disk again.
func (s *brokerReports) withBacklog(r Report) Report {
	for text, logs := range r.Behind {
		topic, err := metadata.ParseID(text)
		if err != nil {
			continue
		}
		if r.Promised == nil {
			r.Promised = map[int]int64{}
		}
		for _, log := range logs {
			r.Promised[int(log[2])] += max(0, s.sizes[metadata.PartitionID{Topic: topic, Partition: int32(log[0])}]-log[1])
		}
	}
	r.Behind = nil
	return r
}

func (s *brokerReports) takeLogs(img *metadata.Image, broker int32, byTopic map[string][][3]int64) {
	for text, logs := range byTopic {
		topic, err := metadata.ParseID(text)
		if err != nil {
			continue
		}
		for _, log := range logs {
			id := metadata.PartitionID{Topic: topic, Partition: int32(log[0])}
			_, p := partitionOf(img, id)
			if p == nil {
				continue
			}
			if p.Leader == broker || slices.Contains(p.ISR, broker) && s.sizes[id] == 0 {
				s.sizes[id] = log[1]
			}
			if slices.Contains(p.Adding, broker) {
				s.joining[replicaID{id, broker}] = logState{log[1], log[2]}
			}
		}
	}
}

func (s *brokerReports) takeDisks(broker int32, r *Report) {
	for text, partitions := range r.InHighDir {
		if topic, err := metadata.ParseID(text); err == nil {
			for _, n := range partitions {
				s.inHighDir[replicaID{metadata.PartitionID{Topic: topic, Partition: int32(n)}, broker}] = true
			}
		}
	}
	for text, logs := range r.Joining {
		if topic, err := metadata.ParseID(text); err == nil {
			for _, log := range logs {
				s.joiningDisks[replicaID{metadata.PartitionID{Topic: topic, Partition: int32(log[0])}, broker}] = log[1]
			}
		}
	}
}

// covers reports whether all brokers that are up have responded to the last request for reports.
func (s *brokerReports) covers(img *metadata.Image) bool {
	return len(s.silent) == 0 && !slices.ContainsFunc(img.Brokers(), func(b *metadata.Broker) bool {
		_, reported := s.reports[b.ID]
		return isUp(b) && !reported
	})
}

// sized is called after a take with all sizes, and forgets the partitions of deleted topics.
func (s *brokerReports) sized(img *metadata.Image) {
	s.sizesAt = s.at
	maps.DeleteFunc(s.sizes, func(id metadata.PartitionID, _ int64) bool { return img.TopicByID(id.Topic) == nil })
}
