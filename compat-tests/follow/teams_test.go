package follow

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	sharedTopic      = "orders"
	sharedPartitions = 3
	teamPassword     = "secret"
)

// team is an application with an idempotent producer and a consumer group, which both use sharedTopic. Its user and its group are
// named after its library.
type team struct {
	library
	t *testing.T
	// written counts the acknowledged records. Record n has the value NAME-n, and goes to partition n modulo sharedPartitions.
	written                    atomic.Int64
	stopProducer, stopConsumer func()
	starts                     int

	mu   sync.Mutex
	read map[string]int
}

func plainLogin(user string) []string {
	return []string{
		"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN",
		fmt.Sprintf("sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username=%q password=%q;", user, teamPassword),
	}
}

func (a *team) user() string { return strings.ToLower(strings.ReplaceAll(a.name, "-", "")) }

func (a *team) franz(addrs []string, opts ...kgo.Opt) *kgo.Client {
	return client(a.t, addrs, append(opts, kgo.SASL(plain.Auth{User: a.user(), Pass: teamPassword}.AsMechanism()))...)
}

func (a *team) drive(kind string, addrs []string, settings ...string) func(context.Context, string, ...string) ([][]string, error) {
	login := plainLogin(a.user())
	if a.name == "librdkafka" {
		login = append(login[:2], "sasl.username="+a.user(), "sasl.password="+teamPassword)
	}
	a.starts++
	return a.driven(a.t, kind, fmt.Sprint(a.user(), "-", a.starts), addrs, slices.Concat(login, settings)...)
}

// repeat calls step until the returned function is called, and then calls end.
func (a *team) repeat(step, end func(context.Context) error) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		ctx := a.t.Context()
		var err error
		for err == nil && !stopped.Load() {
			err = step(ctx)
		}
		if err = errors.Join(err, end(ctx)); err != nil && ctx.Err() == nil {
			a.t.Errorf("%s: %v", a.name, err)
		}
	})
	stop = func() {
		stopped.Store(true)
		running.Wait()
	}
	a.t.Cleanup(stop)
	return stop
}

// sender starts a producer, and returns a function that waits until some records are acknowledged. franz-go takes the options, and
// the other libraries take the settings.
func (a *team) sender(addrs []string, options []kgo.Opt, settings ...string) func(context.Context, []*kgo.Record) error {
	if a.driver == nil {
		cl := a.franz(addrs, options...)
		return func(ctx context.Context, records []*kgo.Record) error {
			return cl.ProduceSync(ctx, records...).FirstErr()
		}
	}
	do := a.drive("producer", addrs, settings...)
	return func(ctx context.Context, records []*kgo.Record) error {
		var args []string
		for _, r := range records {
			args = append(args, r.Topic, fmt.Sprint(r.Partition), string(r.Value))
		}
		lines, err := do(ctx, "send", args...)
		_, errs := harness.Refused(lines)
		return cmp.Or(append(errs, err)...)
	}
}

// startProducer writes bursts of small batches, so that each partition has several in flight.
func (a *team) startProducer(addrs []string) {
	send := a.sender(addrs, []kgo.Opt{kgo.ProducerBatchMaxBytes(512)}, "enable.idempotence=true", "batch.size=256")
	const burst = 90
	a.stopProducer = a.repeat(func(ctx context.Context) error {
		defer func(next <-chan time.Time) { <-next }(time.After(300 * time.Millisecond))
		var records []*kgo.Record
		for n := a.written.Load(); len(records) < burst; n++ {
			records = append(records, &kgo.Record{Topic: sharedTopic, Partition: int32(n % sharedPartitions), Value: fmt.Append(nil, a.user(), "-", n)})
		}
		err := send(ctx, records)
		if err == nil {
			a.written.Add(burst)
		}
		return err
	}, func(context.Context) error { return nil })
}

// startConsumer commits automatically, and when the consumer stops.
func (a *team) startConsumer(addrs []string) {
	if a.driver == nil {
		cl := a.franz(addrs, kgo.ConsumerGroup(a.user()), kgo.ConsumeTopics(sharedTopic))
		a.stopConsumer = a.repeat(func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			defer cancel()
			cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { a.noteRead(string(r.Value)) })
			return nil
		}, func(ctx context.Context) error {
			defer cl.Close()
			return cl.CommitUncommittedOffsets(ctx)
		})
		return
	}
	do := a.drive("consumer", addrs, "group.id="+a.user(), "auto.offset.reset=earliest", "enable.auto.commit=true")
	_, err := do(limited(a.t), "subscribe", sharedTopic)
	must(a.t, err)
	a.stopConsumer = a.repeat(func(ctx context.Context) error {
		lines, err := do(ctx, "poll", "200")
		for _, words := range lines {
			if words[0] == "record" {
				a.noteRead(words[5])
			}
		}
		return err
	}, func(ctx context.Context) error {
		_, err := do(ctx, "close")
		return err
	})
}

func (a *team) noteRead(value string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.read[value]++
}

// counts returns how many different records the group has read, and how many it has read again.
func (a *team) counts() (different, repeated int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, times := range a.read {
		repeated += times - 1
	}
	return len(a.read), repeated
}

// checkWritten wants each acknowledged record once, and in its order.
func (a *team) checkWritten(partitions map[int][]string) {
	for partition := range sharedPartitions {
		next := partition
		for _, value := range partitions[partition] {
			if number, own := strings.CutPrefix(value, a.user()+"-"); own {
				must(a.t, unless(number == strconv.Itoa(next), "partition %d has %s in place of record %d", partition, value, next))
				next += sharedPartitions
			}
		}
		must(a.t, unless(next >= int(a.written.Load()), "partition %d lacks record %d of %s", partition, next, a.name))
	}
}
