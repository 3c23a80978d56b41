// Package logfile reads the batches in the .log file of a segment, and finds damage there. A [Handle] shares the open file between a
// segment and its readers.
package logfile
