package main

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// franzProbe is harness.FailoverProbe for franz-go. One goroutine at a time gives it commands.
type franzProbe struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
	clients map[string]*franzClient
}

type franzClient struct {
	*kgo.Client
	topic   string
	meters  map[int32]*meter
	stop    context.CancelFunc
	stopped chan struct{}
}

// franzSettings are the options that a command can name, each with a duration.
var franzSettings = map[string]func(time.Duration) kgo.Opt{
	"ProduceRequestTimeout":  func(d time.Duration) kgo.Opt { return kgo.ProduceRequestTimeout(d) },
	"RequestTimeoutOverhead": kgo.RequestTimeoutOverhead,
	"DialTimeout":            kgo.DialTimeout,
	"MetadataMinAge":         kgo.MetadataMinAge,
}

func newFranzProbe() *franzProbe {
	p := &franzProbe{clients: map[string]*franzClient{}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

func (p *franzProbe) Close() error {
	p.cancel()
	for _, c := range p.clients {
		p.running.Go(c.Close)
	}
	p.running.Wait()
	return nil
}

func (p *franzProbe) Do(ctx context.Context, name, command string, args ...string) (lines [][]string, err error) {
	c := p.clients[name]
	switch command {
	case "produce", "consume":
		return nil, p.start(name, command, args)
	case "stop":
		c.stop()
		<-c.stopped
		return nil, c.Flush(ctx)
	}
	for partition, m := range c.meters {
		if command == "reset" {
			m.reset()
		} else {
			lines = append(lines, strings.Fields(fmt.Sprint(partition, " ", m.report())))
		}
	}
	return lines, nil
}

func (p *franzProbe) start(name, command string, args []string) (err error) {
	c := &franzClient{topic: args[1], meters: map[int32]*meter{}, stopped: make(chan struct{})}
	for text := range strings.SplitSeq(args[2], ",") {
		partition, err := strconv.Atoi(text)
		if err != nil {
			return err
		}
		c.meters[int32(partition)] = &meter{awaited: map[int64]time.Time{}}
	}
	options := []kgo.Opt{kgo.WithContext(p.ctx), kgo.SeedBrokers(strings.Split(args[0], ",")...), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	for _, setting := range args[4:] {
		key, value, _ := strings.Cut(setting, "=")
		d, err := time.ParseDuration(value)
		if err != nil {
			return err
		}
		options = append(options, franzSettings[key](d))
	}
	work := c.consume
	if command == "produce" {
		every, err := time.ParseDuration(args[3] + "ms")
		if err != nil {
			return err
		}
		work = func(ctx context.Context) { c.produce(ctx, name, every) }
	} else if options = append(options, kgo.ConsumeTopics(c.topic)); args[3] != "-" {
		options = append(options, kgo.ConsumerGroup(args[3]))
	}
	if c.Client, err = kgo.NewClient(options...); err != nil {
		return err
	}
	ctx, stop := context.WithCancel(p.ctx)
	c.stop, p.clients[name] = stop, c
	p.running.Go(func() {
		defer close(c.stopped)
		work(ctx)
	})
	return nil
}

func (c *franzClient) produce(ctx context.Context, name string, every time.Duration) {
	for number := int64(0); sleep(ctx, every) == nil; number++ {
		for partition, m := range c.meters {
			m.expect(number)
			record := &kgo.Record{Topic: c.topic, Partition: partition, Value: fmt.Appendf(nil, "%s %d %d", name, partition, number)}
			c.Produce(context.WithoutCancel(ctx), record, func(_ *kgo.Record, err error) { m.produced(number, err == nil) })
		}
	}
}

func (c *franzClient) consume(ctx context.Context) {
	next := map[int32]int64{}
	for ctx.Err() == nil {
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			m := c.meters[r.Partition]
			if expected, ok := next[r.Partition]; ok {
				m.produced(expected, expected == r.Offset)
			}
			next[r.Partition] = r.Offset + 1
			m.expect(r.Offset + 1)
		})
	}
}

// meter measures the pauses of one client on one partition.
type meter struct {
	mu sync.Mutex
	// awaited says since when each record is awaited, by its number. A consumer awaits one record, the next offset.
	awaited         map[int64]time.Time
	records, errors int
	longest         time.Duration
}

func (m *meter) expect(number int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.awaited[number] = time.Now()
}

func (m *meter) produced(number int64, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.longest = max(m.longest, time.Since(m.awaited[number]))
	delete(m.awaited, number)
	m.records++
	if !ok {
		m.errors++
	}
}

func (m *meter) reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.longest = 0
}

func (m *meter) report() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	var current time.Duration
	for _, since := range m.awaited {
		current = max(current, time.Since(since))
	}
	return fmt.Sprint(m.records, m.errors, max(m.longest, current).Milliseconds(), current.Milliseconds())
}
