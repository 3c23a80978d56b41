package source

import (
	"context"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Distance has what limits the speed of one connection to a broker.
type Distance struct {
	RoundTrip time.Duration
	// SendBuffer is socket.send.buffer.bytes. It is 0 if the operating system sizes the buffer, or if the broker does not say.
	SendBuffer int
}

// BytesPerSecond is the most that one connection can carry, or 0 if no limit is known.
func (d Distance) BytesPerSecond() float64 {
	if d.RoundTrip <= 0 {
		return 0
	}
	return 2 * float64(d.SendBuffer) / d.RoundTrip.Seconds() // Linux doubles the size that a program sets
}

// Distance measures the way to a broker.
func (s *Source) Distance(ctx context.Context, broker int32) (d Distance, err error) {
	to, err := s.broker(broker)
	if err != nil {
		return d, err
	}
	ctx, cancel := s.limit(ctx, queryTimeout)
	defer cancel()
	err = s.with(ctx, to, func(c *conn) error {
		name := strconv.Itoa(int(broker))
		configs, err := c.configs(ctx, kmsg.ConfigResourceTypeBroker, []string{name})
		if err != nil {
			return err
		}
		d.SendBuffer = sendBufferIn(configs[name])
		d.RoundTrip, err = c.quickestRoundTrip(ctx)
		return err
	})
	return d, err
}

func sendBufferIn(broker Configs) int {
	buffer := broker.Values["socket.send.buffer.bytes"]
	// gregor reports Kafka's default, but applies only a value that is set.
	if _, isGregor := broker.Values["failure.detector.timeout.ms"]; isGregor && buffer.Origin == Default {
		return 0
	}
	bytes, err := strconv.Atoi(buffer.Value)
	if err != nil {
		return 0
	}
	return max(bytes, 0)
}

func (c *conn) quickestRoundTrip(ctx context.Context) (quickest time.Duration, err error) {
	const trips = 3
	for trip := range trips {
		began := time.Now()
		if _, err := c.askVersions(ctx); err != nil {
			return 0, err
		}
		if took := time.Since(began); trip == 0 || took < quickest {
			quickest = took
		}
	}
	return quickest, nil
}
