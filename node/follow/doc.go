// Package follow makes a cluster mirror another cluster, the source, and performs the cutover ("switch").
//
// The metadata holds the cluster link and its state (metadata/follow.go). Every broker runs a [Service],
// which has two goroutines while a link exists:
//
//   - copier.go makes the partitions of mirror topics ("shadows") that this broker leads copy from their
//     leaders at the source.
//   - duty.go is the link coordinator, which runs on the active broker with the lowest id. It handles what
//     concerns the whole link: topics, settings, ACLs and offsets (topics.go, acls.go, offsets.go), the
//     cutover (switch.go), and the watch for late writes at the source ("strays", strays.go).
//
// Two brokers may briefly both act as the link coordinator. That is harmless: each write goes through the
// controller, and each step of the cutover names the revision of the link that the step is based on.
//
// What the link cannot see counts as unknown, not as absent, and either stops the cutover or is printed:
// hidden topics and groups (hidden.go), writes before a leader began to watch (switch_command.go), and
// undecided transactions (strays.go). After a failed cutover, clients.go remembers which clients the brokers
// send back to the source.
//
// If the source was restored or emptied, the link pauses before it discards its copy (source_loss.go). After a restore,
// the mirror topics are verified (source_restore.go).
//
// Applications may move before the cutover. Package forward writes their batches to the source (forward.go), as far as
// the access rules allow (forward_risks.go, forward_acls.go). move_group.go moves their consumer groups, and migration.go
// reports who has moved.
//
// commands.go implements the operator's commands, which work on any broker. api.go defines their types.
package follow
