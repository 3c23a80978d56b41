// Package format has the names and the encodings of the small files in a log directory. Most of them are Apache Kafka's. The package
// storage shows the whole layout.
package format
