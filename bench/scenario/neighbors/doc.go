// Package neighbors measures small writes beside bulk work, such as a replica move or a backup.
package neighbors
