package brokers

import (
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/compat-tests/wire"
)

// KafkaJVM are the flags of Kafka's own start script. Left to itself, a JVM
// with one CPU would take the serial collector.
var KafkaJVM = []string{
	"-Xmx1G", "-Xms1G", "-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
	"-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent", "-Djava.awt.headless=true",
}

// Common is what both brokers are told beyond what running alone needs; all
// else is the default, which is the same for both.
var Common = []string{"log.segment.delete.delay.ms=1000", "auto.create.topics.enable=false"}

// equalWork makes gregor acknowledge from the page cache, as Kafka does.
var equalWork = []string{"log.write.caching=true"}

// Subject is what is measured: a broker or the floor.
type Subject struct {
	Name string
	Addr string
	PID  int
	Dir  string

	Broker *harness.Broker // nil for the floor
	// Nodes are all brokers of a cluster, of which broker is one.
	Nodes []*harness.Broker
	Floor *exec.Cmd
	// FloorPids are the processes of a floorCluster.
	FloorPids []int
	// AnyCPU lets the process use the client's CPU too.
	AnyCPU bool
	// Warm tells that durableWarmup has been asked for this subject.
	Warm bool
	// HTTP is where gregor serves profiles to the profiler.
	HTTP     string
	Profiler *Profiler
}

// Launch starts the process and does not wait for it.
func (s *Subject) Launch() error {
	on := machine.OnBrokerCPU
	if s.AnyCPU {
		on = machine.OnAnyCPU
	}
	return on(func() error {
		if s.Broker == nil {
			if err := s.Floor.Start(); err != nil {
				return err
			}
			s.PID = s.Floor.Process.Pid
			return nil
		}
		if err := s.Broker.Launch(); err != nil {
			return err
		}
		s.PID = s.Broker.Pid()
		return nil
	})
}

// Start starts the process and waits until it serves.
func (s *Subject) Start() error {
	if err := s.Launch(); err != nil {
		return err
	}
	if s.Broker != nil {
		return s.Broker.AwaitReady()
	}
	c, err := s.Connect()
	if err != nil {
		return err
	}
	return c.Close()
}

// Connect waits until the subject accepts a connection.
func (s *Subject) Connect() (net.Conn, error) {
	deadline := time.Now().Add(90 * time.Second)
	for {
		c, err := net.Dial("tcp", s.Addr)
		if err == nil {
			return c, nil
		}
		if time.Now().After(deadline) {
			return nil, fmt.Errorf("%s: %w", s.Name, err)
		}
		time.Sleep(200 * time.Microsecond)
	}
}

// Stop ends the process and removes its data.
func (s *Subject) Stop() {
	if s == nil {
		return
	}
	s.Profiler.Wait()
	if s.Broker != nil && s.PID != 0 {
		s.Broker.Kill() // nothing of it is wanted any more
	}
	if s.Floor != nil && s.Floor.Process != nil {
		_ = s.Floor.Process.Kill()
		_ = s.Floor.Wait()
	}
	_ = os.RemoveAll(s.Dir)
}

// Pause stops the process for a while, so that another has the CPU to itself.
func (s *Subject) Pause() { _ = syscall.Kill(s.PID, syscall.SIGSTOP) }

func (s *Subject) Resume() { _ = syscall.Kill(s.PID, syscall.SIGCONT) }

func (s *Subject) Do(req kmsg.Request) (kmsg.Response, error) {
	c, err := wire.Dial(s.Addr)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Do(req)
}

// CreateTopic creates a topic and waits until it can be produced to.
func (s *Subject) CreateTopic(name string, partitions int32, configs ...string) error {
	deadline := time.Now().Add(90 * time.Second)
	for ; ; time.Sleep(5 * time.Millisecond) {
		resp, err := s.Do(harness.Topic{Name: name, Partitions: partitions, Replicas: 1, Configs: configs}.Request())
		if err != nil {
			return err
		}
		code := resp.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode
		if code == 0 {
			break
		}
		// A broker that was paused can be fenced for a moment, and then no broker can take the replicas.
		if code != kerr.InvalidReplicationFactor.Code || time.Now().After(deadline) {
			return Failed(s.Name+": create "+name, code)
		}
	}
	for time.Now().Before(deadline) {
		if ok, err := s.Leads(name, partitions); err != nil || ok {
			return err
		}
		time.Sleep(time.Millisecond)
	}
	return fmt.Errorf("%s: topic %s has no leaders", s.Name, name)
}

// Leads asks for an offset of every partition, which only a leader tells. The
// metadata names leaders a moment before they have taken over.
func (s *Subject) Leads(name string, partitions int32) (bool, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = 7
	req.ReplicaID = -1
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = name
	for i := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch, p.Timestamp = i, -1, -1
		t.Partitions = append(t.Partitions, p)
	}
	req.Topics = append(req.Topics, t)
	resp, err := s.Do(req)
	if err != nil {
		return false, err
	}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode != 0 {
				return false, nil
			}
		}
	}
	return true, nil
}

// Configure sets configs, each as "key=value", of a topic or a group.
func (s *Subject) Configure(kind kmsg.ConfigResourceType, name string, configs ...string) error {
	r := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	resp, err := s.Do(&kmsg.IncrementalAlterConfigsRequest{Version: 1, Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
	if err != nil {
		return err
	}
	return Failed("IncrementalAlterConfigs", resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
}

func (s *Subject) DeleteTopic(name string) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version = 5
	req.TimeoutMillis = 15000
	req.TopicNames = []string{name}
	resp, err := s.Do(req)
	if err != nil {
		return err
	}
	if r := resp.(*kmsg.DeleteTopicsResponse).Topics[0]; r.ErrorCode != 0 {
		return fmt.Errorf("%s: delete %s: error %d", s.Name, name, r.ErrorCode)
	}
	return nil
}

// ProducerID asks for the identity of an idempotent producer, or of a
// transactional one.
func (s *Subject) ProducerID(transactional string) (id int64, epoch int16, err error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.Version = 4
	if transactional != "" {
		if err := s.AwaitCoordinator(txnCoordinator, transactional); err != nil {
			return 0, 0, err
		}
		req.TransactionalID, req.TransactionTimeoutMillis = &transactional, 60_000
	}
	err = s.Patiently(func(c *wire.Conn) (int16, error) {
		resp, err := c.Do(req)
		if err != nil {
			return 0, err
		}
		r := resp.(*kmsg.InitProducerIDResponse)
		id, epoch = r.ProducerID, r.ProducerEpoch
		return r.ErrorCode, nil
	})
	return id, epoch, err
}

// LogFiles are the segments of a topic's partitions on disk.
func (s *Subject) LogFiles(topic string, partitions int) ([]string, error) {
	var files []string
	for i := range partitions {
		found, err := filepath.Glob(filepath.Join(s.Broker.DataDir, fmt.Sprintf("%s-%d", topic, i), "*.log"))
		if err != nil {
			return nil, err
		}
		if len(found) != 1 {
			return nil, fmt.Errorf("%s-%d has %d segments, want 1", topic, i, len(found))
		}
		files = append(files, found[0])
	}
	return files, nil
}

// DiskSize is what a directory or a file takes.
func DiskSize(path string) int64 {
	var n int64
	_ = filepath.WalkDir(path, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && !d.IsDir() {
			n += info.Size()
		}
		return nil
	})
	return n
}

// OpenSegment opens a topic's only segment.
func (s *Subject) OpenSegment(topic string) (*os.File, error) {
	files, err := s.LogFiles(topic, 1)
	if err != nil {
		return nil, err
	}
	return os.Open(files[0])
}

// CreateTopicPatiently creates a topic on a broker that was stopped for a while
// and may first have to find its place again.
func (s *Subject) CreateTopicPatiently(topic string, partitions int32) error {
	var err error
	for range 20 {
		time.Sleep(RetryPause)
		if err = s.CreateTopic(topic, partitions); err == nil {
			return nil
		}
	}
	return err
}

const (
	OffsetsTopic = "__consumer_offsets"
	// OffsetsShards is offsets.topic.num.partitions; LoadShard is the one that
	// gets all offsets.
	OffsetsShards = 50
	LoadShard     = 7
	// LoadPartitions is how many offsets each group has.
	LoadPartitions = 100
	// LoadRounds is how often each is committed: most of what is in the log is
	// out of date before it is compacted.
	LoadRounds = 4
	LoadTopic  = "loaded"
)

// Failed makes an error of an error code.
func Failed(what string, code int16) error {
	if code == 0 {
		return nil
	}
	return fmt.Errorf("%s: %w", what, kerr.ErrorForCode(code))
}

// Codes that pass by themselves: a coordinator that loads or moves, a
// transaction that ends.
var Passing = []int16{
	kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code,
	kerr.ConcurrentTransactions.Code,
}

// RetryPause is the time between two attempts while a broker is not ready.
const RetryPause = 300 * time.Millisecond

// Kinds of coordinators.
const (
	GroupCoordinator = 0
	txnCoordinator   = 1
)

// AwaitCoordinator returns once the coordinator of a group or of a
// transactional id is there; asking makes its topic.
func (s *Subject) AwaitCoordinator(kind int8, key string) error {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version = 4
	req.CoordinatorType, req.CoordinatorKeys = kind, []string{key}
	return s.Patiently(func(c *wire.Conn) (int16, error) {
		resp, err := c.Do(req)
		if err != nil {
			return 0, err
		}
		return resp.(*kmsg.FindCoordinatorResponse).Coordinators[0].ErrorCode, nil
	})
}

// Patiently tries something until it is not refused with a passing code.
func (s *Subject) Patiently(f func(*wire.Conn) (code int16, err error)) error {
	c, err := wire.Dial(s.Addr)
	if err != nil {
		return err
	}
	defer c.Close()
	deadline := time.Now().Add(time.Minute)
	for {
		code, err := f(c)
		if err != nil || !slices.Contains(Passing, code) || time.Now().After(deadline) {
			if err == nil {
				err = Failed(s.Name, code)
			}
			return err
		}
		time.Sleep(time.Millisecond)
	}
}

// Numbered returns n names that begin with prefix.
func Numbered(prefix string, n int) []string {
	out := make([]string, n)
	for i := range out {
		out[i] = fmt.Sprint(prefix, i)
	}
	return out
}

// AwaitRemoval returns when no file of the broker's data matches a pattern.
func (s *Subject) AwaitRemoval(pattern string) error {
	return machine.Await("the removal of "+pattern, func() (bool, error) {
		left, err := filepath.Glob(filepath.Join(s.Broker.DataDir, pattern))
		return len(left) == 0, err
	})
}
