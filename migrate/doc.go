// Package migrate takes over the directories of a stopped Apache Kafka node. It builds new directories for gregor beside them
// and leaves Kafka's directories unchanged, so that Kafka can be started again.
//
// Look reads the existing directories and rejects what cannot be migrated, before anything is written. Carry migrates them:
//
//   - Log segments are hard-linked into the new directories, since neither broker changes them in place: gregor copies a
//     segment before it would change it (package storage). The last segment of each log, to which Kafka would append, is copied
//     if it is small; otherwise a new segment begins after it. All other files are copied.
//   - This node's metadata is written to a file beside gregor's own metadata directory (package node). At their first start
//     the controllers agree on which node's metadata to use.
//   - server.properties is written again with the new directories.
//
// A directory whose migration did not complete is marked as incomplete, and gregor does not start on that directory.
package migrate
