// Package coordinators measures offset commits, rebalances, transactions, share groups, and the loading of a coordinator.
package coordinators
