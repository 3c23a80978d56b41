// Package tier keeps partitions in the bucket: the Copier copies committed records there and expires them, and the Reader serves
// the records that are only there. ARCHITECTURE.md has the rules T1 to T6, and the package object has the format.
//
// The Copier has four goroutines for each log directory, so a disk that hangs holds up only its own partitions:
//
//   - One looks at the led partitions each second (copier_scan.go). It makes the changes of tier keys that need no bucket, such as
//     DeleteRecords (copier_key.go), and queues the other work. So a bucket that hangs delays none of these changes.
//   - Two upload objects (copier_upload.go), and begin a new series where the bucket no longer matches the log.
//   - One reads the list of objects to apply retention (retention.go).
//
// These goroutines do not lock each other out. Each computes the next key from the present one, and the controller accepts a change
// only if the key is still the same and the broker still leads. An object whose change was rejected stays in the bucket, unknown to
// readers, until retention passes it. Nothing here deletes from the bucket: node/internal/backup does that.
package tier
