package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ProducerOptions are those that the properties of Kafka's producer ask for, but for the size
// of batches.
func (p Properties) ProducerOptions() ([]kgo.Opt, error) {
	var opts []kgo.Opt
	codecs := map[string]kgo.CompressionCodec{
		"": kgo.NoCompression(), "none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	codec, ok := codecs[strings.ToLower(p["compression.type"])]
	if !ok {
		return nil, fmt.Errorf("Unknown compression name: %s", p["compression.type"])
	}
	opts = append(opts, kgo.ProducerBatchCompression(codec))
	switch acks := strings.ToLower(p["acks"]); acks {
	case "", "all", "-1":
		if strings.EqualFold(p["enable.idempotence"], "false") {
			opts = append(opts, kgo.DisableIdempotentWrite())
		} else if p["transactional.id"] == "" {
			// Otherwise a record that a dead broker never answered is waited for without end.
			opts = append(opts, kgo.AllowIdempotentProduceCancellation())
		}
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	default:
		return nil, fmt.Errorf("Invalid value %s for configuration acks: String must be one of: all, -1, 0, 1", acks)
	}
	size, err := p.MaxRequestSize()
	if err != nil {
		return nil, err
	}
	linger, err := p.Millis("linger.ms", 5*time.Millisecond)
	if err != nil {
		return nil, err
	}
	delivery, err := p.deliveryTimeout()
	if err != nil {
		return nil, err
	}
	switch partitioner, err := p.Partitioner(); {
	case err != nil:
		return nil, err
	case p.usesRoundRobin():
		opts = append(opts, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	case p["partitioner"] != "": // the client's default also avoids slow brokers
		opts = append(opts, kgo.RecordPartitioner(namedPartitioner{partitioner}))
	}
	return append(opts,
		kgo.AllowAutoTopicCreation(),
		kgo.BrokerMaxWriteBytes(max(size, 100<<20)),
		kgo.ProducerLinger(linger),
		kgo.RecordDeliveryTimeout(delivery),
	), nil
}

func (p Properties) deliveryTimeout() (time.Duration, error) {
	timeout, err := p.Millis("delivery.timeout.ms", 2*time.Minute)
	return max(timeout, time.Second), err
}

// MaxRequestSize is max.request.size, which no record may exceed.
func (p Properties) MaxRequestSize() (int32, error) {
	n, err := p.Number("max.request.size", 1<<20)
	if err == nil && (n < 1<<10 || n > 1<<30) {
		err = fmt.Errorf("Invalid value %d for configuration max.request.size: it is from %d to %d here", n, 1<<10, 1<<30)
	}
	return int32(n), err
}

// ConsumerOptions are those that the properties of Kafka's consumer ask for. Those of the
// group are there only if group.id is.
func (p Properties) ConsumerOptions() ([]kgo.Opt, error) {
	reset, err := p.resetOffset()
	if err != nil {
		return nil, err
	}
	opts := []kgo.Opt{
		kgo.ConsumeResetOffset(reset), kgo.AllowAutoTopicCreation(), kgo.Rack(p["client.rack"]),
		kgo.FetchMaxWait(500 * time.Millisecond),
	}
	switch level := p["isolation.level"]; level {
	case "", "read_uncommitted":
	case "read_committed":
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	default:
		return nil, fmt.Errorf("Invalid value %s for configuration isolation.level: String must be one of: read_committed, read_uncommitted", level)
	}
	for key, opt := range map[string]func(int32) kgo.Opt{
		"fetch.min.bytes":           func(n int32) kgo.Opt { return kgo.FetchMinBytes(n) },
		"fetch.max.bytes":           func(n int32) kgo.Opt { return kgo.FetchMaxBytes(n) },
		"max.partition.fetch.bytes": func(n int32) kgo.Opt { return kgo.FetchMaxPartitionBytes(n) },
		"fetch.max.wait.ms":         func(n int32) kgo.Opt { return kgo.FetchMaxWait(time.Duration(n) * time.Millisecond) },
	} {
		if p[key] == "" {
			continue
		}
		n, err := strconv.ParseInt(p[key], 10, 32)
		if err != nil {
			return nil, fmt.Errorf("Invalid value %s for configuration %s: Not a number of type INT", p[key], key)
		}
		opts = append(opts, opt(int32(n)))
	}
	if p["group.id"] == "" {
		return opts, nil
	}
	return p.groupOptions(opts)
}

func (p Properties) groupOptions(opts []kgo.Opt) ([]kgo.Opt, error) {
	opts = append(opts, kgo.ConsumerGroup(p["group.id"]))
	if id := p["group.instance.id"]; id != "" {
		opts = append(opts, kgo.InstanceID(id))
	}
	if strings.EqualFold(p["enable.auto.commit"], "false") {
		opts = append(opts, kgo.DisableAutoCommit())
	} else {
		every, err := p.Millis("auto.commit.interval.ms", 5*time.Second)
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.AutoCommitMarks(), kgo.AutoCommitInterval(max(every, 100*time.Millisecond)))
	}
	switch protocol, assignor := strings.ToLower(p["group.protocol"]), p["group.remote.assignor"]; {
	case protocol == "" || protocol == "classic":
	case protocol != "consumer":
		return nil, fmt.Errorf("Invalid value %s for configuration group.protocol: String must be one of (case insensitive): CLASSIC, CONSUMER", protocol)
	case assignor == "range":
		return append(opts, kgo.ServerSideBalancer(), kgo.Balancers(kgo.RangeBalancer())), nil
	case assignor == "" || assignor == "uniform":
		return append(opts, kgo.ServerSideBalancer()), nil
	default:
		return nil, fmt.Errorf("Invalid value %s for configuration group.remote.assignor: it is uniform or range here", assignor)
	}
	session, err := p.Millis("session.timeout.ms", 45*time.Second)
	if err != nil {
		return nil, err
	}
	beat, err := p.Millis("heartbeat.interval.ms", min(3*time.Second, session/3))
	if err != nil {
		return nil, err
	}
	balancers := map[string]kgo.GroupBalancer{
		"RangeAssignor": kgo.RangeBalancer(), "RoundRobinAssignor": kgo.RoundRobinBalancer(),
		"StickyAssignor": kgo.StickyBalancer(), "CooperativeStickyAssignor": kgo.CooperativeStickyBalancer(),
	}
	var chosen []kgo.GroupBalancer
	for name := range strings.SplitSeq(p["partition.assignment.strategy"], ",") {
		name = strings.TrimSpace(name[strings.LastIndexByte(name, '.')+1:])
		if name == "" {
			continue
		}
		b := balancers[name]
		if b == nil {
			return nil, fmt.Errorf("Invalid value %s for configuration partition.assignment.strategy", name)
		}
		chosen = append(chosen, b)
	}
	if chosen == nil {
		// What Kafka's consumer offers, so that it can be in the same group.
		chosen = []kgo.GroupBalancer{kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()}
	}
	return append(opts, kgo.Balancers(chosen...), kgo.SessionTimeout(session), kgo.HeartbeatInterval(beat)), nil
}

// resetOffset is where a consumer begins that has no offset.
func (p Properties) resetOffset() (kgo.Offset, error) {
	switch reset := strings.ToLower(p["auto.offset.reset"]); reset {
	case "", "latest":
		return kgo.NewOffset().AtEnd(), nil
	case "earliest":
		return kgo.NewOffset().AtStart(), nil
	case "none":
		return kgo.NoResetOffset(), nil
	default:
		if text, ok := strings.CutPrefix(reset, "by_duration:"); ok {
			ago, err := ParseDuration(text)
			return kgo.NewOffset().AfterMilli(time.Now().Add(-ago).UnixMilli()), err
		}
		return kgo.Offset{}, fmt.Errorf("Invalid value %s for configuration auto.offset.reset: Invalid value `%s` for configuration auto.offset.reset. The value must be either 'earliest', 'latest', 'none' or of the format 'by_duration:<PnDTnHnMn.nS.>'.", reset, reset)
	}
}
