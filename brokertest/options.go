package brokertest

import (
	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
)

type options struct {
	lines []config.Line
	level zerolog.Level

	security security
}

// Option changes how a broker is configured.
type Option func(*options)

// With sets a broker setting, such as With("num.partitions", "3"). If a key is set twice, the last value
// applies.
func With(key, value string) Option {
	return func(o *options) { o.lines = append(o.lines, config.Line{Key: key, Value: value}) }
}

// Verbose writes the broker's whole log to the test's output. By default, only warnings and errors appear
// there.
func Verbose() Option {
	return func(o *options) { o.level = zerolog.DebugLevel }
}

// defaults are the settings of a broker that a test uses. Start documents them.
func defaults(dir string) []Option {
	return []Option{
		With("listeners", "PLAINTEXT://127.0.0.1:0"),
		With("log.dirs", dir),
		With("http.address", ""),
		With("schema.registry.address", "127.0.0.1:0"),
		With("metadata.store", "memory"),
		With("log.dir.min.free.bytes", "0"),
		With("log.dir.high.percent", "100"),
		With("failure.detector.timeout.ms", "0"), // brokers in one process lose no machine
		With("log.dir.stall.timeout.ms", "0"),    // a busy test machine must not move leaders
		With("log.retention.hours", "-1"),        // tests use fixed timestamps; every other retention setting overrides this one
		With("group.initial.rebalance.delay.ms", "0"),
		With("group.consumer.assignment.interval.ms", "0"),
		With("group.streams.initial.rebalance.delay.ms", "0"),
		With("group.streams.assignment.interval.ms", "0"),
	}
}
