package timeleft

import "slices"

// Path is the administrative route that returns the Operations of a cluster.
const Path = "/progress"

// Kind says what an operation does.
type Kind string

const (
	// Backup is the upload of records that no restore point has yet, as in a first backup.
	Backup Kind = "backup"
	// CatchUp is the replication to a broker whose replicas are out of the ISR. Its subject is the broker's id.
	CatchUp Kind = "catch-up"
	// Undelete is the download of a topic from the backup. Its subject is the name of the new topic.
	Undelete Kind = "undelete"
)

// Name identifies an operation on all brokers.
type Name struct {
	Kind    Kind   `json:"kind"`
	Subject string `json:"subject,omitempty"`
}

// Operation is the progress of one broker's part of an operation, or of all parts.
type Operation struct {
	Name
	BytesDone int64 `json:"bytesDone"`
	BytesLeft int64 `json:"bytesLeft"`
	// SecondsLeft may be Unknown.
	SecondsLeft int64 `json:"secondsLeft"`
}

// String describes the progress.
func (o Operation) String() string { return Describe(o.BytesDone, o.BytesLeft, o.SecondsLeft) }

// Operations has at most one Operation for each Name.
type Operations []Operation

// Find returns nil if the operation is not running.
func (all Operations) Find(name Name) *Operation {
	if i := slices.IndexFunc(all, func(o Operation) bool { return o.Name == name }); i >= 0 {
		return &all[i]
	}
	return nil
}

// Add adds a broker's part. The brokers work at the same time, so an operation takes as long as its slowest part.
func (all Operations) Add(part Operation) Operations {
	sum := all.Find(part.Name)
	if sum == nil {
		return append(all, part)
	}
	sum.BytesDone += part.BytesDone
	sum.BytesLeft += part.BytesLeft
	if sum.SecondsLeft == Unknown || part.SecondsLeft == Unknown {
		sum.SecondsLeft = Unknown
	} else {
		sum.SecondsLeft = max(sum.SecondsLeft, part.SecondsLeft)
	}
	return all
}
