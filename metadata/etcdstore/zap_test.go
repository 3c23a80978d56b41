package etcdstore_test

import (
	"strings"
	"testing"

	"github.com/rs/zerolog"
	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/gregor-broker/gregor/metadata/etcdstore"
)

// Dial asks all servers and calls off the others at the first answer. That is nothing to warn of.
func TestCallsThatWereCalledOffAreNoWarning(t *testing.T) {
	for err, warns := range map[error]bool{
		status.Error(codes.Canceled, "context canceled"):                                               false,
		status.Error(codes.Canceled, "context canceled while waiting for connections to become ready"): false,
		status.Error(codes.Canceled, "latest balancer error: tls: expired certificate"):                true,
		status.Error(codes.DeadlineExceeded, "context deadline exceeded"):                              true,
	} {
		var out strings.Builder
		etcdstore.ZapLogger(zerolog.New(&out).Level(zerolog.InfoLevel)).Warn("retrying of unary invoker failed", zap.Error(err))
		if strings.Contains(out.String(), `"warn"`) != warns {
			t.Errorf("%v: the log has %q", err, out.String())
		}
	}
}
