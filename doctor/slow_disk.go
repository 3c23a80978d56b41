package doctor

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/metadata"
)

// checkSlowDisks finds the disks that delay clients without being stalled, as a cloud volume does at the limit of its throughput.
func (e *exam) checkSlowDisks(context.Context) {
	const tolerated = 3 * time.Second // a sound disk hesitates now and then
	for _, dir := range e.Logs.DirPaths() {
		if e.Logs.DirErr(dir) != nil || e.Partitions.DirDegradation(dir) != metadata.Healthy {
			continue // checkDisks reports something worse
		}
		if delays := e.Logs.Watch(dir).Delays(); delays.Total > tolerated {
			e.report(diagnosis.Warning, "disk", "The disk of node %d with %s is slow", e.NodeID, dir).
				detail("In the last %d minutes, appends and offset lookups waited for at least %v in total. The longest wait was at least %v.",
					diskwatch.DelayMinutes, delays.Total, delays.Longest).
				cure("Compare the volume's limits with the output of: iostat -x 1. See docs/emergencies/failed-disk.md#a-disk-is-slow")
		}
	}
}
