// Package leader serves share groups at the leader of a partition (KIP-932): it delivers records to
// the groups' members, processes the members' acknowledgements, and keeps their share sessions.
//
// # Ownership
//
// A [Manager] has one partition object for each group that reads a partition led by this broker. The
// partition's lock guards its window (package sharepartition) and is held while records are read for
// a member. Other members wait, since the records they may acquire depend on that read. Goroutines
// are used only for slow operations: the state is read from the share coordinator on a group's first
// request, and is written by one goroutine per partition while there are changes to write. All
// changes that arrive during a write are included in the next write.
//
// # Waiting
//
// Members that find no records sleep until something changes: an append is committed, a record is
// released, a lock or a backoff ends, or loading ends. Nothing polls.
//
// # When the leadership ends
//
// The partition is dropped with its locks. The new leader reads the persisted state, and from then
// on the share coordinator rejects writes of the old leader. If the new leader's log lacks records
// that the state refers to, the state is lowered first. If the same broker leads the next leader
// epoch, the partition keeps its locks, and registers that epoch before its next write.
//
// # When an administrator resets or deletes the state
//
// The group coordinator tells the leader to drop its copy of the state ([Manager.Invalidate]).
package leader
