package memnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const clientIP, serverIP, serverAddress = "192.0.2.1", "192.0.2.2", "192.0.2.2:9092"

func want(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got %v, want %v", err, target)
	}
}

// pair is a connection between two hosts.
type pair struct {
	*Network
	client, server *Host
	near, far      net.Conn
}

func withPair(t *testing.T, test func(*testing.T, pair)) {
	synctest.Test(t, func(t *testing.T) {
		n := New()
		p := pair{Network: n, client: n.Host(clientIP), server: n.Host(serverIP)}
		l, err := p.server.Listen(t.Context(), "tcp", serverAddress)
		want(t, err, nil)
		p.near, err = p.client.DialContext(t.Context(), "tcp", serverAddress)
		want(t, err, nil)
		p.far, err = l.Accept()
		want(t, err, nil)
		test(t, p)
	})
}

func write(c net.Conn, text string) error {
	_, err := io.WriteString(c, text)
	return err
}

// wantRead checks what the next read returns, and how long the read takes.
func wantRead(t *testing.T, c net.Conn, text string, target error, after time.Duration) {
	t.Helper()
	began, p := time.Now(), make([]byte, 100)
	n, err := c.Read(p)
	if string(p[:n]) != text || !errors.Is(err, target) || time.Since(began) != after {
		t.Fatalf("read %q, %v after %v; want %q, %v after %v", p[:n], err, time.Since(began), text, target, after)
	}
}

func TestWritesAreBufferedAndOutliveAClose(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		want(t, errors.Join(write(p.near, "a"), write(p.near, "b"), p.near.Close()), nil)
		wantRead(t, p.far, "ab", nil, 0)
		wantRead(t, p.far, "", io.EOF, 0)
		wantRead(t, p.near, "", net.ErrClosed, 0)
		want(t, write(p.far, "lost"), nil)
		want(t, write(p.far, "rejected"), syscall.EPIPE)
	})
}

func TestAFullBufferHoldsTheWriter(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		data := bytes.Repeat([]byte("0123456"), BufferBytes/2)
		want(t, p.near.SetWriteDeadline(time.Now().Add(time.Second)), nil)
		n, err := p.near.Write(data)
		if want(t, err, os.ErrDeadlineExceeded); n != BufferBytes {
			t.Fatalf("wrote %d bytes", n)
		}
		want(t, p.near.SetWriteDeadline(time.Time{}), nil)
		go func() {
			p.near.Write(data[n:])
			p.near.(interface{ CloseWrite() error }).CloseWrite()
		}()
		if got, err := io.ReadAll(p.far); err != nil || !bytes.Equal(got, data) {
			t.Fatalf("read %d of %d bytes: %v", len(got), len(data), err)
		}
		want(t, write(p.far, "still open"), nil)
		wantRead(t, p.near, "still open", nil, 0)
	})
}

func TestANewDeadlineEndsARead(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		time.AfterFunc(time.Hour, func() { p.far.SetDeadline(time.Now().Add(time.Second)) })
		wantRead(t, p.far, "", os.ErrDeadlineExceeded, time.Hour+time.Second)
	})
}

func TestWritesInALoopAdvanceTheClock(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		for i := range 2 * burstWrites {
			want(t, write(p.near, "a"), nil)
			wantRead(t, p.far, "a", nil, time.Duration(i/burstWrites)*writeInterval)
		}
	})
}

func TestACutHoldsOneDirectionUntilItHeals(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		time.AfterFunc(time.Minute, p.Cut(clientIP, serverIP))
		want(t, errors.Join(write(p.near, "held"), write(p.far, "free")), nil)
		wantRead(t, p.near, "free", nil, 0)
		wantRead(t, p.far, "held", nil, time.Minute)
	})
}

func TestAnUnpluggedMachineIsSilent(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		heal := p.Unplug(serverIP)
		p.server.Close()
		_, err := p.client.DialContext(t.Context(), "tcp", serverAddress)
		want(t, err, context.DeadlineExceeded)
		time.AfterFunc(time.Second, heal)
		wantRead(t, p.near, "", io.EOF, time.Second)
		_, err = p.client.DialContext(t.Context(), "tcp", serverAddress)
		want(t, err, syscall.ECONNREFUSED)
	})
}

func TestAddresses(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		if got := p.far.RemoteAddr().(*net.TCPAddr).IP.String(); got != clientIP || p.near.RemoteAddr().String() != serverAddress {
			t.Errorf("a connection from %s to %s", got, p.near.RemoteAddr())
		}
		for address, target := range map[string]error{serverAddress: syscall.EADDRINUSE, ":9092": syscall.EADDRINUSE, clientIP + ":1": syscall.EADDRNOTAVAIL} {
			_, err := p.Host(serverIP).Listen(t.Context(), "tcp", address)
			want(t, err, target)
		}
		l, err := p.server.Listen(t.Context(), "tcp", "localhost:0")
		want(t, err, nil)
		_, err = p.client.DialContext(t.Context(), "tcp", l.Addr().String())
		want(t, err, syscall.ECONNREFUSED)
		_, err = p.Host(serverIP).DialContext(t.Context(), "tcp", l.Addr().String())
		want(t, err, nil)

		p.server.Close()
		_, err = p.server.Listen(t.Context(), "tcp", serverAddress)
		want(t, err, net.ErrClosed)
		_, err = p.Host(serverIP).Listen(t.Context(), "tcp", serverAddress)
		want(t, err, nil)
	})
}

func TestHTTP(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		l, err := p.server.Listen(t.Context(), "tcp", ":80")
		want(t, err, nil)
		server := &http.Server{Handler: http.NotFoundHandler()}
		go server.Serve(l)
		defer server.Close()
		resp, err := p.client.HTTPClient().Get("http://" + serverIP)
		want(t, err, nil)
		if resp.Body.Close(); resp.StatusCode != http.StatusNotFound {
			t.Error(resp.Status)
		}
	})
}
