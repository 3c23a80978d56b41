//go:build !unix

package kafkanames

import "time"

// cpuTime is not known here.
func cpuTime() time.Duration { return 0 }
