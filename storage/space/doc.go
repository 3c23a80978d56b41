// Package space watches the free space of a log directory, and keeps a reserve. It decides when the directory is full, and what may
// still be written then.
package space
