package logdir

import "testing"

func FuzzProperties(f *testing.F) {
	f.Add([]byte("\ufeff#by hand\r\nnode.id = 1\r\ncluster.id=c\r\ngregor.directories=AAAAAAAAQACAAAAAAAAAAQ, AAAAAAAAQACAAAAAAAAAAg\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if p, err := parseIdentity("x", data); err == nil && p.NodeID >= 0 {
			again, err := parseIdentity("y", p.format())
			if p.Version = 1; err != nil || !again.Equal(&p) {
				t.Fatalf("%+v became %+v, %v", p, again, err)
			}
		}
	})
}
