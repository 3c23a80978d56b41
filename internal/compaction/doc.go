// Package compaction has the rules by which the replicas of a compacted partition agree. The rules are pure functions:
// storage stores their state, replication exchanges the state in Fetch, and this package's model searches their outcomes.
//
// Each replica compacts its own log. A replica that has a record, and never gets the tombstone or the transaction marker
// that cancels the record, is wrong for good. So is a replica whose cleaner has removed a record in favor of a later
// record that an election then loses. These rules prevent both without any clock:
//
//   - C1, hold. Tombstones and markers are removed only below the removal offset. The leader raises that offset to the
//     lowest clean offset of all assigned replicas ([State.Held]).
//   - C2, clean. The cleaner flushes the log and raises the basis before it replaces a segment ([State.BeforeClean]), and
//     raises the clean offset when it has finished ([State.AfterClean]). It clears the transactional flag of the data
//     batches that it keeps, so that they need no marker, and it keeps the first batch of each leader epoch.
//   - C3, copy. A follower stores what the leader's state means for its own log before it appends ([State.Copying]).
//   - C4, start over. A follower whose log cannot be continued from the leader's log sets its log aside ([Judge]).
//   - C5, unfinished copy. A replica that is elected before it has copied its basis begins a new origin ([State.Elected]).
//   - C6, foreign gaps. Gaps that were made without these rules may hide any tombstone ([State.CopyingGaps]).
//
// The hold only makes starting over rare. Safety rests on C2 to C6.
package compaction
