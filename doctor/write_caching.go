package doctor

import (
	"context"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
)

// checkWriteCaching names a line that has no effect in Kafka, and that a file may have for years. An explicit log.write.caching is a decision.
func (e *exam) checkWriteCaching(context.Context) {
	if at, found := e.Config.FlushLineThatCachesWrites(); found {
		e.report(diagnosis.Warning, "write-caching", "Broker %d acknowledges records that a power cut can lose", e.NodeID).
			detail("log.flush.interval.messages has its maximum (%s), which means log.write.caching=true.", at).
			cure("Remove that line, and restart the broker. To accept the risk, set log.write.caching=true instead. See docs/guarantees.md")
	}
}
