package clustertest

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

var coordinatorNotReady = []error{kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator}

// AskCoordinator sends a request to a group's coordinator, and returns the response with its top-level error code as an error.
// FindCoordinator can name a broker that is still loading its groups. A consumer then repeats its request, but franz-go repeats
// neither a single heartbeat nor a request to a chosen broker, so this function does.
func AskCoordinator(t testing.TB, client *kgo.Client, group string, req kmsg.Request) (resp kmsg.Response, result error) {
	t.Helper()
	Within(t, patience, "the coordinator of the group "+group, func() error {
		coordinator := kadm.NewClient(client).FindGroupCoordinators(t.Context(), group)[group]
		if result = coordinator.Err; result == nil {
			resp, result = client.Broker(int(coordinator.NodeID)).RetriableRequest(t.Context(), req)
		}
		if result == nil {
			result = kerr.ErrorForCode(int16(reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").Int()))
		}
		if slices.Contains(coordinatorNotReady, result) {
			return result
		}
		return nil
	})
	return resp, result
}
