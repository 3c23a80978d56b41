// Package text reads what people write, and writes what people read: encodings, properties, sizes, durations, times, counts and lists.
// Each of them has one set of rules here. The package is pure, so package textfile opens the files.
package text
