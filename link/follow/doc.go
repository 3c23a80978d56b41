// Package follow implements the cluster link behind "gregor follow". It mirrors the topics, settings, ACLs and
// consumer offsets of another Kafka cluster, the source, and then performs the cutover, which makes the mirror
// topics writable. The package has nothing to do with the follower replicas of a partition.
//
// # Terms
//
// Exported names, commands and stored data keep some older words:
//
//	in the manual      older word   meaning
//	mirror topic       shadow       a read-only copy of a source's topic, with the same offsets
//	cutover            switch       the moment when the clients move from the source to this cluster
//	cutover offset     cut          the source's offset up to which this cluster has a partition's records
//	late write         stray        a record that the source received after the cutover
//	standby shard      sleeper      a coordinator's shard that only replays a mirrored internal topic
//
// # Goroutines
//
// The metadata stores the link and its state (metadata/follow.go). Every broker runs a [Service], which has several
// goroutines while a link exists (service.go lists them). Two of these do the main work:
//
//   - The copier (copier.go) makes each mirror partition that this broker leads fetch from the partition's leader
//     at the source.
//   - The link coordinator (link_coordinator.go) works only on the active broker with the lowest id. It handles
//     everything that concerns the whole link: it copies topics, settings, ACLs and offsets (topics.go, acls.go,
//     offsets.go), performs the cutover (switch.go), and then checks the source for late writes (late_writes.go).
//
// Two brokers may briefly both act as the link coordinator. That is harmless, because each write goes through the
// controller, and each step of the cutover names the revision of the link that the step is based on.
//
// # Safety
//
// If the link cannot see some data of the source, it treats that data as unknown and not as absent. It then either
// stops the cutover or tells the operator. Such data are topics and groups that the link's user may not see
// (hidden.go), writes from before a leader began to watch the source (switch_command.go), and transactions that
// are still open (late_writes.go).
//
// After a failed cutover, the brokers send clients back to the source. clients.go remembers these clients.
//
// If the source was restored from a backup or emptied, the link pauses before it discards its copy (source_loss.go).
// After a restore of the source, the link verifies the mirror topics (source_restore.go).
//
// # Moving applications before the cutover
//
// An application may move to this cluster before the cutover. Package forward then writes the application's batches
// to the source (forward.go), as far as the access rules allow (forward_risks.go, forward_acls.go, forward_users.go).
// move_group.go moves a consumer group, and migration.go reports which applications have moved.
//
// # Commands
//
// commands.go implements the operator's commands, which work on any broker. api.go defines their requests and
// responses.
package follow
