package validate

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
)

// RecordError names the record, by its index in the batch, that made the batch unacceptable.
type RecordError struct {
	Index   int32
	Message string
}

// InvalidRecordError rejects a batch because of individual records in the batch (KIP-467).
type InvalidRecordError struct {
	Err     *kerr.Error
	Records []RecordError
	Message string
	// Timestamp is the first one that was out of range, if any.
	Timestamp *int64
}

func (e *InvalidRecordError) Error() string { return e.Err.Message + ": " + e.Message }

// Unwrap returns the Kafka error.
func (e *InvalidRecordError) Unwrap() error { return e.Err }

// errPayload answers a payload that cannot be unpacked, and tells the producer why. Not CORRUPT_MESSAGE: the CRC was right,
// so the producer sent just that, and would send it again for ever.
func errPayload(err error, limit int) error {
	switch {
	case errors.Is(err, protocol.ErrTooLarge):
		return &InvalidRecordError{
			Err:     kerr.MessageTooLarge,
			Message: fmt.Sprintf("The records of the batch take more than %d MB when they are decompressed", limit>>20),
		}
	case errors.Is(err, kerr.CorruptMessage):
		return &InvalidRecordError{Err: kerr.InvalidRecord, Message: fmt.Sprintf("The records of the batch cannot be decompressed: %v", err)}
	}
	return err
}
