package cluster

import (
	"context"
	"encoding/binary"
	"net"
)

// answerer returns the answer to a request, both without size and correlation id. For nil none ever comes.
type answerer func(key, version int16, body []byte) []byte

// pipeTo returns a connection to a broker that answers so, and ends with the connection.
func pipeTo(answer answerer) net.Conn {
	ours, theirs := net.Pipe()
	go func() {
		defer theirs.Close()
		for {
			frame := readFrame(theirs)
			if frame == nil {
				return
			}
			frame = frame[4:]
			if body := answer(splitRequest(frame)); body != nil {
				head := append(binary.BigEndian.AppendUint32(nil, uint32(4+len(body))), frame[4:8]...)
				theirs.Write(append(head, body...))
			}
		}
	}()
	return ours
}

func everywhere(answer answerer) func(context.Context, string, string) (net.Conn, error) {
	return func(context.Context, string, string) (net.Conn, error) { return pipeTo(answer), nil }
}

// splitRequest leaves the tagged fields of the header in the body.
func splitRequest(frame []byte) (key, version int16, body []byte) {
	be := binary.BigEndian
	return int16(be.Uint16(frame)), int16(be.Uint16(frame[2:])), frame[10+be.Uint16(frame[8:]):]
}
