// Package logstate reduces a coordinator's log to the records that still have an effect, without a running coordinator. The export
// reads a stopped node's logs with it, and an undelete reads those of a restore point. The package is pure.
package logstate
