// Package inflate decompresses batches within a limit on memory that all logs of a broker share.
package inflate
