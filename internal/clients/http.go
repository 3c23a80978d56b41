package clients

import (
	"net"
	"net/http"
	"sync"
)

// CountHTTP returns a ConnState for an http.Server, which counts the server's connections under the name HTTP.
func (t *Table) CountHTTP() func(net.Conn, http.ConnState) {
	var meters sync.Map
	return func(c net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			host, _, _ := net.SplitHostPort(c.RemoteAddr().String()) // a connection in memory may have no host
			meters.Store(c, t.openAs(ID{Name: HTTP}, host))
		case http.StateActive:
			if m, ok := meters.Load(c); ok {
				m.(*Meter).Add(Requests, "HTTP", 0)
			}
		case http.StateClosed, http.StateHijacked:
			if m, ok := meters.LoadAndDelete(c); ok {
				m.(*Meter).Close()
			}
		}
	}
}
