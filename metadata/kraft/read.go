package kraft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/gregor-broker/gregor/protocol"
)

// TornError says that a file of the log ends with something that is no whole batch: what was being written when the process
// ended, and never counted.
type TornError struct {
	// At is the position in the file.
	At     int64
	Reason error
}

func (e *TornError) Error() string {
	return fmt.Sprintf("no whole batch at byte %d: %v", e.At, e.Reason)
}

func (e *TornError) Unwrap() error { return e.Reason }

// mostBatch bounds the size of a batch. Kafka's own bound is 8 MiB.
const mostBatch = 256 << 20

var errChecksum = errors.New("its checksum does not match")

// ReadSnapshot takes in a snapshot, which must be whole. at is the position that its name tells.
func (s *State) ReadSnapshot(r io.Reader, at Position) error {
	if err := s.read(r, 0); err != nil {
		return err
	}
	s.Position = at
	return nil
}

// ReadLog takes in a file of the log, from where the state ends. A *TornError tells that there was more, which did not count.
func (s *State) ReadLog(r io.Reader) error { return s.read(r, s.Position.End) }

func (s *State) read(r io.Reader, from int64) error {
	var buf bytes.Buffer
	for at := int64(0); ; {
		b, err := nextBatch(r, &buf)
		var torn *TornError
		switch {
		case errors.As(err, &torn):
			torn.At = at
			return torn
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		}
		at += int64(len(b))
		switch {
		case b.LastOffset() < from:
			continue
		case b.BaseOffset() > s.Position.End:
			return fmt.Errorf("offsets %d to %d are missing", s.Position.End, b.BaseOffset()-1)
		}
		if err := s.Apply(b); err != nil {
			return err
		}
	}
}

// nextBatch reads one batch into buf. io.EOF says that there is none, a *TornError that what is there is none.
func nextBatch(r io.Reader, buf *bytes.Buffer) (protocol.Batch, error) {
	buf.Reset()
	// A buffer grows with what comes, so that a length that makes no sense takes no memory.
	switch n, err := io.CopyN(buf, r, protocol.BatchHeaderLen); {
	case errors.Is(err, io.EOF) && n > 0:
		return nil, &TornError{Reason: protocol.ErrBatchShort}
	case err != nil:
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(buf.Bytes()[8:])) + protocol.BatchOverhead
	if size > mostBatch {
		return nil, &TornError{Reason: fmt.Errorf("a batch of %d bytes", size)}
	}
	if rest := size - protocol.BatchHeaderLen; rest > 0 {
		if _, err := io.CopyN(buf, r, rest); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	b, _, err := protocol.NextBatch(buf.Bytes())
	switch {
	case err != nil:
		return nil, &TornError{Reason: err}
	case !b.ValidCRC():
		return nil, &TornError{Reason: errChecksum}
	}
	return b, nil
}
