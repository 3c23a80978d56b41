// Package compaction has the rules by which the replicas of a compacted partition agree. The rules are pure functions:
// storage stores their state, replication exchanges the state in Fetch, and this package's model searches their outcomes.
//
// Each replica compacts its own log. A replica that has a record, and never gets the tombstone or the transaction marker
// that cancels the record, is wrong for good. So is a replica whose cleaner has removed a record in favor of a later
// record that an election then loses. These rules prevent both without any clock:
//
//   - C1, hold. Tombstones and markers are removed only below the removal offset. The leader raises that offset to the
//     lowest clean offset of all assigned replicas ([State.Held]). A replica that has not fetched in this leader epoch counts as 0.
//   - C2, clean. The cleaner flushes the log and raises the basis to the high watermark before it replaces a segment ([State.BeforeClean]), and
//     raises the clean offset when it has finished ([State.AfterClean]). It clears the transactional flag of the data
//     batches that it keeps, so that they need no marker, and it keeps the first batch of each leader epoch.
//   - C3, copy. A follower stores what the leader's state means for its own log before it appends ([State.Copying]).
//     An empty log takes the whole state. Any other log claims to be no cleaner than what it copies, and takes the leader's
//     removal offset up to its own clean offset, and a basis that lies beyond its log end. A batch that continues a transaction
//     which is open in the follower's log gets its flag back, because Apache Kafka could not recover the log otherwise.
//   - C4, start over. A follower whose log cannot be continued from the leader's log sets its log aside ([Judge]):
//     the leader's removal offset is above both the follower's log end and its clean offset, the follower's basis is not in
//     the leader's log, or their origins differ. A member of the ISR first leaves the ISR, except in a mirror topic.
//   - C5, unfinished copy. A replica that is elected before it has copied its basis begins a new origin ([State.Elected]).
//   - C6, foreign gaps. Gaps that were made without these rules may hide any tombstone ([State.CopyingGaps]).
//     A follower of a compacted topic starts over at such a gap above its clean offset, unless it has copied its whole log from
//     this leader in this leader epoch, and since the feature was raised. The cleaner compacts past foreign gaps at once, and
//     rolls the active segment if need be, so that new copies begin with a clean offset above them.
//
// The hold only makes starting over rare. Safety rests on C2 to C6. [State] defines the offsets.
//
// # The model
//
// The model searches all histories of a partition with two or three replicas, two keys, one transactional producer and two to five
// offsets. It combines clean and unclean elections, fetches in flight, a stale leader, an ended hold, a lost disk, tail or state
// file, a crash during a clean, and replicas that raise or lower the feature at different moments. It checks that each replica that
// may be in the ISR shows what was written, that each new copy ends, and that no replica starts over unless something was lost.
//
// It leaves out retention, mirror topics, batches of several records and the order of file operations. It assumes that the clock of
// gregor.compaction.version=0 decides correctly, and that a leader and a follower disagree on the feature for a few minutes at most.
package compaction
