// Package goclients is harness.FailoverProbe for franz-go, sarama and kafka-go. Each client has a goroutine in the caller's process.
package goclients

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

// library has a producer, which calls sendSteadily, and a consumer. Both close their connections when the context ends.
type library struct {
	produce, consume func(context.Context, *client) error
}

var libraries = map[string]library{
	"franz-go": {produceFranz, consumeFranz},
	"sarama":   {produceSarama, consumeSarama},
	"kafka-go": {produceKafkaGo, consumeKafkaGo},
}

// Probe runs the clients of one library. One goroutine at a time gives it commands.
type Probe struct {
	library library
	ctx     context.Context
	cancel  context.CancelFunc
	clients map[string]*client
}

// New returns nil if the library is not written in Go.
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
	c := p.clients[name]
	switch command {
	case "produce":
		return nil, p.start(name, p.library.produce, args)
	case "consume":
		return nil, p.start(name, p.library.consume, args)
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

	mu     sync.Mutex
	events [][]string
	// err is why the client could not start.
	err error
}

func (c *client) note(kind string, partition int, number int64, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, []string{fmt.Sprint(time.Now().UnixMilli()), kind, fmt.Sprint(partition), fmt.Sprint(number), text})
}

func (c *client) noteAssignment() { c.note(score.Assigned, -1, 0, "") }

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

func unknownSetting(setting string) error { return fmt.Errorf("unknown setting %s", setting) }
