package brokertest

import (
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/config"
)

type options struct {
	lines []config.Line
	level zerolog.Level

	security launcher.Security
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

// settings returns the defaults, which Start documents, and then the settings of the test.
func (o *options) settings(logDir string) (lines []config.Line) {
	own := []string{"listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "schema.registry.address=127.0.0.1:0", launcher.NoRetention}
	for _, setting := range slices.Concat(launcher.Defaults(logDir), own, securedSettings(&o.security)) {
		key, value, _ := strings.Cut(setting, "=")
		lines = append(lines, config.Line{Key: key, Value: value})
	}
	return append(lines, o.lines...)
}
