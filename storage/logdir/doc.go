// Package logdir handles the files of a log directory that belong to no log: its identity, its lock, its stamp and its notes of log
// starts. It also inspects a directory that is not open, and imports a directory of Apache Kafka.
package logdir
