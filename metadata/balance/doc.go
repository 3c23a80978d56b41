// Package balance plans where replicas should be: off drained and lost brokers, off disks that fill, across racks,
// and evenly by count, bytes and leadership. It also has the JSON types of the routes under /balance.
//
// A plan has these steps, the most urgent first. The constants of each file say when a step begins.
//
//   - required.go empties drained and lost brokers, relieves disks above the high mark, and undoes healing.
//   - factor.go adds replicas to the topics whose replication factor is being raised.
//   - racks.go moves the second replica of a rack to a rack that has none.
//   - even.go gives each broker its quota of replicas (quotas.go), a like part of each topic, and then swaps large replicas for
//     small ones. It does not measure traffic: an even spread of each topic stays right when the load changes.
//   - leaders.go reorders replicas, for the preferred leaders and for their successors.
//
// No step gives a broker a replica or a leadership unless the broker is like those that have the partition (Likeness).
//
// The package is pure. Package balancer collects its input and carries out its plans.
package balance
