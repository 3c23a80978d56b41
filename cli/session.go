package cli

import (
	"errors"
	"io"
	"os"
	"sync/atomic"
	"syscall"
)

// Session is what a command has of the outside world.
type Session struct {
	In       io.Reader
	Out, Err io.Writer
	// Properties reads a file in the format of Java's properties.
	Properties func(path string) (map[string]string, error)
	// Login supplies sasl.jaas.config where the properties lack it. It may be nil.
	Login func(mechanism string) (string, error)
	// Unreachable is told once of each broker that cannot be reached: most often one
	// that advertises an address which is good only for others. Node -1 stands for an address
	// of bootstrap.servers.
	Unreachable func(node int32, address string)
	// Lost is told instead, if it is set, where the address could be reached before.
	Lost func(node int32, address string)
	// Storage is for kafka-storage, nil where there is no broker to start.
	Storage Storage

	// tokens has the latest *sharedTokens.
	tokens atomic.Value
}

// Standard is the session of this process. What users wrote cannot harm the terminal
// that Out or Err may be.
func Standard(properties func(path string) (map[string]string, error)) *Session {
	return &Session{In: os.Stdin, Out: forTerminal(os.Stdout), Err: forTerminal(os.Stderr), Properties: properties}
}

// Interactive says that a person types at a terminal and reads at one.
func (s *Session) Interactive() bool {
	in, ok := s.In.(*os.File)
	_, shown := s.Out.(*terminal)
	return ok && shown && isTerminal(in)
}

// OutputClosed says that the reader of the output has enough, as head has. A socket's EPIPE is a failure instead.
func OutputClosed(err error) bool {
	var file *os.PathError
	return errors.As(err, &file) && errors.Is(file, syscall.EPIPE)
}
