// Package balance plans where replicas should be: off drained and lost brokers, off disks that fill, across racks,
// and evenly by count, bytes and leadership. It also has the JSON types of the routes under /balance.
//
// The package is pure. Package node/internal/balancer collects its input and carries out its plans.
package balance
