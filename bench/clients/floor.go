package clients

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
)

func SendfileAll(s *brokers.Subject, chunk int, files []string, consumers int) error {
	return machine.Parallel(consumers, func() error {
		c, err := DialRaw(s.Addr)
		if err != nil {
			return err
		}
		defer c.Close()
		if err := c.Write(fmt.Appendf(nil, "fetch %d %s\n", chunk, strings.Join(files, " "))); err != nil {
			return err
		}
		request, head := make([]byte, 64), make([]byte, 8)
		for {
			if err := c.Write(request); err != nil {
				return err
			}
			if err := c.read(head); err != nil {
				return err
			}
			n := int(binary.BigEndian.Uint64(head))
			if n == 0 {
				return nil
			}
			if err := c.discard(n); err != nil {
				return err
			}
		}
	})
}

// Decrypt listens for clients without TLS, on behalf of a subject that speaks it. What that
// takes is the client's CPU time.
func Decrypt(addr string) (net.Listener, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer client.Close()
				server, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
				if err != nil {
					return
				}
				defer server.Close()
				go func() {
					_, _ = io.Copy(server, client)
					_ = server.CloseWrite()
				}()
				_, _ = io.CopyBuffer(struct{ io.Writer }{client}, server, make([]byte, machine.Megabyte))
			}()
		}
	}()
	return l, nil
}
