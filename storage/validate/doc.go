// Package validate checks a batch before it is appended, and applies message.timestamp.type and compression.type. It knows nothing of
// a log's state, so its callers hold no lock.
package validate
