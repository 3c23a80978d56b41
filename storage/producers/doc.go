// Package producers has the state of a log's idempotent and transactional producers: their sequences, their open transactions, and the
// snapshot file of both. It does no I/O, and takes the time as an argument.
package producers
