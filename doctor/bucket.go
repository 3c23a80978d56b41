package doctor

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/timeleft"
)

// The ages at which the alerting rules report a restore point as late, and as too old.
const (
	lateAfter    = 3 * time.Minute
	overdueAfter = 10 * time.Minute
)

func (e *exam) checkBucket(ctx context.Context) {
	if !e.Config.HasBucket() || !e.sees(theCluster) {
		return
	}
	byReason := map[string][]int32{}
	for id, reason := range e.BucketProblems(ctx) {
		byReason[reason] = append(byReason[reason], id)
	}
	for reason, ids := range byReason {
		e.report(diagnosis.Error, "bucket", "%s cannot read the bucket", numbered("Broker", ids)).
			detail("Records that are only in the bucket are unavailable there, and backups may fall behind. Reason: %s", reason).
			cure("Try the bucket and its credentials with gregor tier test. See docs/buckets.md#test-a-bucket")
	}
	state, since := e.img.Backup(), e.Started
	if state.Newest != "" {
		since = time.UnixMilli(state.TakenMs)
	}
	uploads := e.describeUploads(ctx)
	switch age := e.Now().Sub(since); {
	case state.Drill:
		e.report(diagnosis.Note, "backup", "This cluster is a drill").detail("It was restored from the bucket, and never writes there.").
			cure("Keep production clients away from it. See docs/rehearse-restore.md")
	case state.Other != "":
		e.report(diagnosis.Error, "backup", "Another cluster writes to the bucket").detail("This cluster has stopped copying.").
			cureBy("If this cluster is the real one, run:", command("tier take-over", ""))
	case state.Paused:
		e.report(diagnosis.Warning, "backup", "Writes to the bucket are paused").detail("New records are neither backed up nor tiered.").
			cureBy("Run:", command("tier resume", ""))
	case age > max(overdueAfter, 2*e.Config.Duration("remote.backup.interval.ms")):
		e.report(diagnosis.Error, "backup", "No restore point was written for %v", rounded(age)).
			detail("%s", uploads).cureBy("For the reason, run:", command("tier backup", ""))
	case !state.Records && uploads != "":
		e.report(warningIf(age > lateAfter), "backup", "The first restore point with records is not complete yet").
			detail("%s", uploads).cureBy("If the uploads do not advance, run:", command("tier backup", ""))
	case age > max(lateAfter, 3*e.Config.Duration("remote.backup.interval.ms")):
		e.report(diagnosis.Warning, "backup", "Restore points fall behind: the newest is %v old", rounded(age)).
			detail("A restore would lose all that was written since. The uploads fail, or take longer than remote.backup.interval.ms.").
			cureBy("For the reason, run:", command("tier backup", ""))
	case state.Behind > 0:
		e.report(diagnosis.Warning, "backup", "The newest restore point has an older state of %s", text.Count(state.Behind, "partition")).
			detail("%s", uploads).cureBy("To list them, run:", command("tier ls", ""))
	}
}

// describeUploads returns a sentence on the progress of a first backup, or "".
func (e *exam) describeUploads(ctx context.Context) string {
	state := e.img.Backup()
	begins := !state.Records && e.Config.Bool("remote.backup.enable")
	if !begins && state.Behind == 0 {
		return ""
	}
	uploads := e.Progress(ctx).Find(timeleft.Name{Kind: timeleft.Backup})
	if uploads == nil {
		return ""
	}
	return "The brokers have uploaded " + uploads.String() + "."
}
