// Package goclients is harness.FailoverProbe for franz-go, sarama, kafka-go and kcat. Each client has a goroutine in the caller's process.
// kcat's goroutine feeds and watches a process of kcat.
package goclients

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

// library has the functions of the commands that start a client. A producer calls sendSteadily.
// Each function closes its connections when the context ends.
type library map[string]func(context.Context, *client) error

var libraries = map[string]library{
	"franz-go": {"produce": produceFranz, "consume": consumeFranz, "share": shareFranz},
	"sarama":   {"produce": produceSarama, "consume": consumeSarama},
	"kafka-go": {"produce": produceKafkaGo, "consume": consumeKafkaGo},
	"kcat":     {"produce": produceKcat, "consume": consumeKcat},
}

// Probe runs the clients of one library. One goroutine at a time gives it commands.
type Probe struct {
	library library
	ctx     context.Context
	cancel  context.CancelFunc
	clients map[string]*client
}

// New returns nil if this package does not run the library.
func New(name string) *Probe {
	l, ok := libraries[name]
	if !ok {
		return nil
	}
	p := &Probe{library: l, clients: map[string]*client{}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// Close ends the clients. It does not wait, because they may be waiting for a lost broker.
func (p *Probe) Close() error {
	p.cancel()
	return nil
}

// Do runs a command.
func (p *Probe) Do(_ context.Context, name, command string, args ...string) (lines [][]string, err error) {
	if run := p.library[command]; run != nil {
		return nil, p.start(name, run, args)
	}
	c := p.clients[name]
	switch command {
	case "work":
		millis, err := strconv.ParseInt(args[0], 10, 64)
		c.workMillis.Store(millis)
		return nil, err
	case "pause":
		partition, err := strconv.ParseInt(args[0], 10, 32)
		if consumer := c.pausable.Load(); consumer != nil && err == nil {
			consumer.pause(map[string][]int32{c.topic: {int32(partition)}})
		}
		return nil, err
	case "resume":
		if consumer := c.pausable.Load(); consumer != nil {
			consumer.resumeAll()
		}
		return nil, nil
	case "stop":
		close(c.stop)
		return nil, nil
	case "events":
		c.mu.Lock()
		defer c.mu.Unlock()
		lines, c.events = c.events, nil
		return lines, c.err
	}
	return nil, fmt.Errorf("unknown command: %s", command)
}

func (p *Probe) start(name string, run func(context.Context, *client) error, args []string) error {
	c := &client{name: name, brokers: strings.Split(args[0], ","), topic: args[1], argument: args[3], settings: args[4:], stop: make(chan struct{})}
	for text := range strings.SplitSeq(args[2], ",") {
		partition, err := strconv.Atoi(text)
		if err != nil {
			return err
		}
		c.partitions = append(c.partitions, partition)
	}
	p.clients[name] = c
	go func() {
		err := run(p.ctx, c)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.err = err
	}()
	return nil
}

type client struct {
	name, topic       string
	brokers, settings []string
	partitions        []int
	// argument is a producer's EVERY_MS, or a consumer's GROUP.
	argument string
	stop     chan struct{}
	// workMillis is a consumer's time for each record.
	workMillis atomic.Int64
	// pausable is nil until a consumer that can pause has started.
	pausable atomic.Pointer[pausable]

	mu     sync.Mutex
	events [][]string
	// err is why the client could not start, or has exited.
	err error
}

// pausable is a consumer that can pause partitions.
type pausable struct {
	pause     func(map[string][]int32)
	resumeAll func()
}

func (c *client) note(kind string, partition int, number int64, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, []string{fmt.Sprint(time.Now().UnixMilli()), kind, fmt.Sprint(partition), fmt.Sprint(number), text})
}

func (c *client) noteAssignment() { c.note(score.Assigned, -1, 0, "") }

func (c *client) noteWarning(text string) { c.note(score.Logged, -1, 0, text) }

// process notes a record that a consumer has read, and takes the time for the record.
func (c *client) process(partition int, offset int64, value []byte) {
	c.note(score.Read, partition, offset, string(value))
	<-time.After(time.Duration(c.workMillis.Load()) * time.Millisecond)
}

// backOff notes an error of a consumer, and waits as an application does before it tries again.
func (c *client) backOff(ctx context.Context, err error) {
	c.note(score.Error, -1, 0, err.Error())
	select {
	case <-time.After(500 * time.Millisecond):
	case <-ctx.Done():
	}
}

// sendSteadily sends records until the context ends, or until the client is stopped and all its records have a result.
func (c *client) sendSteadily(ctx context.Context, send func(partition int, value []byte, done func(error))) error {
	every, err := time.ParseDuration(c.argument + "ms")
	if err != nil {
		return err
	}
	var pending sync.WaitGroup
	for number := int64(0); ; number++ {
		select {
		case <-ctx.Done():
			return nil
		case <-c.stop:
			pending.Wait()
			c.note(score.Stopped, -1, 0, "")
			return nil
		case <-time.After(every):
		}
		for _, partition := range c.partitions {
			value := fmt.Sprint(c.name, " ", partition, " ", number)
			c.note(score.Sent, partition, number, value)
			pending.Add(1)
			send(partition, []byte(value), func(err error) {
				defer pending.Done()
				if err != nil {
					c.note(score.Failed, partition, number, err.Error())
				} else {
					c.note(score.Acked, partition, number, "")
				}
			})
		}
	}
}

const (
	// fromEarliest is the default of franz-go and kafka-go.
	fromEarliest = "auto.offset.reset=earliest"
	fromLatest   = "auto.offset.reset=latest"
)

func unknownSetting(setting string) error { return fmt.Errorf("unknown setting %s", setting) }
