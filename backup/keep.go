package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
)

// The keep time is state of the cluster, so that one wrong file deletes nothing, whichever broker coordinates. It is the highest
// remote.storage.keep.ms of the registered brokers. A broker that lacks the line or does not respond counts with the cluster's present value.

const keepSetting = "remote.storage.keep.ms"

// keepCall asks for a broker's keep time. It is no part of stepPrepare, which fails while a broker waits for space in a full bucket.
var keepCall = rpc.Define[struct{}, keepResponse]("backupKeep")

type keepResponse struct {
	// Ms is the default value, unless Set is true. It is 0 for a broker that has not responded.
	Ms  int64 `json:"ms"`
	Set bool  `json:"set,omitempty"`
	// Ends is stepResponse.Ends, so that a full bucket cannot keep the backup from ending.
	Ends bool `json:"ends,omitempty"`
}

func (s *Service) handleKeep(context.Context, struct{}) keepResponse {
	return keepResponse{Ms: s.o.Config.Duration(keepSetting).Milliseconds(), Set: s.o.Config.IsSet(keepSetting), Ends: s.o.Config.EndsBackup()}
}

// keep returns the cluster's keep time, or this broker's if the cluster has none yet.
func (s *Service) keep() time.Duration {
	return cmp.Or(time.Duration(s.o.Cluster.Image().Backup().KeepMs)*time.Millisecond, s.o.Config.Duration(keepSetting))
}

// agreeOnKeep returns the keep time that follows the present one, which is 0 if the cluster has none yet. It also sets ends.
func (t *term) agreeOnKeep(ctx context.Context, presentMs int64) (keepMs int64) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	running := map[int32]struct{}{}
	for _, b := range t.o.Cluster.Image().Brokers() {
		if b.Fenced {
			keepMs = presentMs
		} else {
			running[b.ID] = struct{}{}
		}
	}
	responses, _ := keepCall.AskEach(ctx, t.o.Calls, running) // prepareAll reports the brokers that fail
	for _, a := range responses {
		if !a.Set {
			a.Ms = cmp.Or(presentMs, a.Ms)
		}
		keepMs = max(keepMs, a.Ms)
	}
	var others []int32
	t.ends = map[int32]bool{}
	for i, id := range slices.Sorted(maps.Keys(running)) {
		t.ends[id] = responses[i].Ends
		if responses[i].Ms != 0 && responses[i].Ms != keepMs {
			others = append(others, id)
		}
	}
	if len(others) > 0 && !slices.Equal(others, t.otherKeep) {
		t.o.Log.Warn().Ints32("brokers", others).Int64("keep_ms", keepMs).
			Msg("the cluster does not use the remote.storage.keep.ms of some brokers; to lower the value, set it on all registered brokers")
	}
	t.otherKeep = others
	return cmp.Or(keepMs, presentMs)
}
