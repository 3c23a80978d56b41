package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// BufferedFetch is a Fetch from within the broker's process, whose sender lends memory for the response. A reader of gigabytes would
// otherwise spend a third of its time on garbage collection.
type BufferedFetch struct {
	*kmsg.FetchRequest
	// Buffer may be overwritten and replaced by a larger one. The response's records may be part of it.
	Buffer *[]byte
	// Waiting asks also for the records that wait for their delay.
	Waiting bool
}
