package testutil

// LogLines is a writer of a log's lines.
type LogLines func(line string)

func (l LogLines) Write(b []byte) (int, error) {
	l(string(b))
	return len(b), nil
}
