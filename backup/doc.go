// Package backup writes restore points to the bucket, restores a cluster from one, and deletes from the bucket what no restore
// point needs any more.
//
//	<cluster id>/points/<number>-<random>                  the metadata, and where each log ended (point.go)
//	<cluster id>/bundles/<number>-<random>/<broker>-<n>    the newest batches of many partitions (bundle.go)
//
// A restore point has a [Cut] for each partition: the range of offsets to restore, which ends at the partition's high watermark
// at one moment. The records below the cut are in two places.
// Package tier has copied the older ones to objects, which the partition's tier key in the restore point's metadata names. The
// others are in bundles. A broker writes its bundles once for each restore point, so quiet partitions cost no requests of their own.
//
// # Writing a restore point
//
// The backup coordinator is the active broker with the lowest id, or its deputy (deputy.go). It runs these steps (coordinator.go):
//
//  1. It checks that no other cluster writes to the bucket, and notes the new name in the metadata (ownership.go).
//  2. It has all brokers hold their high watermarks, and releases them when all do (replication.Hold).
//  3. It reads the metadata, and has each broker write its bundles and report its cuts (bundler.go, chain.go).
//  4. It combines the reports (assemble.go, log_ends.go), and writes the restore point last.
//
// # Restoring
//
// `gregor metadata restore` chooses a restore point and restores its metadata (choose.go). Each broker then checks the logs that have
// survived (survivors.go), builds the logs that it lacks (build.go, records.go) and reports them, as after any restore of the metadata.
// Before it registers, the broker skips the offsets that the lost cluster may have used (skip.go). To the rest of the broker this looks
// like a power cut, so groups, transactions and schemas recover with no code of their own.
//
// undelete.go restores one topic in a running cluster. cleanup.go has the only code that deletes from the bucket, and
// garbage.go decides what, by the keep time of keep.go. bucket_listing.go accounts for all bytes, and verify.go finds the objects that the bucket
// has lost. tiered_since.go completes metadata that is restored from a file, and shortfall.go finds the records that such a restore or a
// take-over gives up. pause.go stops all changes of the bucket while an operator moves it.
package backup
