// Package sharepartition holds a partition leader's state for the in-flight records of one share
// group (KIP-932).
//
// A [Window] is pure: it reads no clock and starts nothing. Each record in a Window is in one state:
//
//	            acquire (+1 delivery)             accept
//	Available --------------------> Acquired ------> Acknowledged   finished
//	    ^                            |  |  |
//	    '--- release, lock ran out --'  |  '-- reject, gap, delivery limit --> Archived   finished
//	         (below the limit)          '-- renew: a new lock
//
// If the group has a dead-letter queue, a record that is rejected or was delivered too often
// is Archiving until the record is written to that topic.
//
// # Backoff
//
// A record that a member releases is Available, but cannot be acquired until its backoff has ended. An expired lock has waited
// already, and a lost connection says nothing about the record, so neither causes a backoff.
//
// # What is persisted, and when
//
// Locks and backoffs are not persisted: on a new leader, their records are available at once.
// All other state is written to the share coordinator (coordinator/share). [Window.Unsaved] returns the
// state to write, and [Window.Saved] records that the state was written.
//
// An acknowledgement takes effect once it is saved. Until then no member can acquire its records,
// and if it cannot be saved the records return to their previous state. An expired lock is released
// immediately, whether or not that is saved: at worst, one delivery is lost from the delivery count.
//
// # The window
//
// The window begins at the first record that is not finished and ends after the last record that was
// ever read. Records are stored as runs of records with equal state, not individually.
package sharepartition
