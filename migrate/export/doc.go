// Package export turns the directories of a stopped or killed cluster into directories from which Apache Kafka starts. It changes
// none of gregor's files, and needs no quorum.
//
// Each node runs two steps (export.go):
//
//  1. Prepare clones the log directories (clone.go), and opens the clones with package storage, whose recovery settles a kill. It then
//     writes a report (report.go) with the position of each log, the coordinators' live records, and a controller's metadata.
//  2. Finish derives a plan from the reports of all nodes (plan.go, elect.go, obstacles.go), so all nodes reach the same plan. It
//     completes the node's logs (logs.go), and writes a KRaft snapshot, server.properties and meta.properties (output.go).
//
// Four rules keep the data safe:
//
//   - Kafka truncates and appends in place. So a segment stays a hard link only if no clean election can truncate it, and another
//     segment follows it.
//   - Kafka does not start without meta.properties, which is written when all else is durable.
//   - An output has a marker file from its first write to its last. Only a marked output is replaced, and only if no broker has run on it.
//   - Only one copy can start. gregor's directories get a marker (source_marker.go) before the report or meta.properties exists, and
//     lose it only when meta.properties is gone (discard.go), or on the operator's word. Copies of an output are out of sight.
//
// A segment is also copied if a crash has torn it or left it without the journal's records, or if it has records that the partition's
// next leader lacks. A dry run cannot know these segments, so the free space is checked again before they are copied, and a failed
// export removes its temporary files. With its files in the page cache, a broker with 500 partitions of 1 GiB took 10 s (ExportVolume
// in compat-tests/migration).
package export
