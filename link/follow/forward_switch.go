package follow

import (
	"context"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/metadata"
)

// A cutover stops forwarding, so a cutover that waits in vain is an outage for every producer that has moved. On a link that forwards,
// the command therefore waits first, and begins the cutover only when it is likely to succeed.

// awaitReadiness returns nil when the cutover may begin, and otherwise the reason why it may not.
func (s *Service) awaitReadiness(ctx context.Context, link *metadata.Link, timeout time.Duration) *SwitchResult {
	deadline := time.Now().Add(min(timeout, DefaultPatience))
	for {
		img := s.o.Cluster.Image()
		if img.Link() == nil || img.Link().Revision != link.Revision {
			return &SwitchResult{Refusal: "Another command has changed the link meanwhile. Check `gregor follow status`."}
		}
		reason := notReady(img, s.gather(ctx, img, false))
		if reason == "" {
			return nil
		}
		if time.Now().After(deadline) || backoff.Sleep(ctx, briefGatherTimeout) != nil {
			return &SwitchResult{Refusal: reason + " The cutover has not begun, and the link still forwards."}
		}
	}
}

func notReady(img *metadata.Image, r *reports) string {
	if len(r.findings.Obstacles) > 0 {
		return r.findings.Obstacles[0].String()
	}
	var written []string
	ends := r.sourceEnds()
	for t, id := range eachMirror(img) {
		s, reported := r.mirrors[id]
		switch lag := lagOf(s, ends[id]); {
		case !reported:
			return fmt.Sprintf("%s-%d has no leader here that responds.", t.Name, id.Partition)
		case t.Gone:
		case lag.SecondsBehind > mostLag.Seconds():
			return fmt.Sprintf("%s-%d is %.0f s behind.", t.Name, id.Partition, lag.SecondsBehind)
		case s.SinceWritten >= 0 && s.SinceWritten < quietFor:
			written = append(written, fmt.Sprintf("%s-%d", t.Name, id.Partition))
		}
	}
	if len(written) > 0 {
		return fmt.Sprintf("Clients still write directly to the source: %s.", some(written))
	}
	return ""
}
