package webaccess

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"

	"github.com/gregor-broker/gregor/auth"
)

var errForeignHost = fmt.Errorf("%w, because another web site could have the host name of this request (DNS rebinding). "+
	"Without credentials, use localhost, an IP address or a name without a dot, or let your proxy send the header Host: localhost", ErrLogin)

type loopbackPortKey struct{}

// BoundTo returns the handler for a port with the address bound. It tells OnLoopbackPort and MayBeRebound where a request has arrived.
func BoundTo(bound net.Addr, next http.Handler) http.Handler {
	if at, err := netip.ParseAddrPort(bound.String()); err != nil || !at.Addr().Unmap().IsLoopback() {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), loopbackPortKey{}, true)))
	})
}

// OnLoopbackPort reports whether a request has arrived at a port that only this machine reaches.
func OnLoopbackPort(r *http.Request) bool { return r.Context().Value(loopbackPortKey{}) != nil }

// MayBeRebound reports whether a request may come from a page of another site that has pointed its own name at this machine
// (DNS rebinding). Authenticate serves such a request only with valid credentials.
//
// The clients of a port on loopback need no public host name. Those of other ports do, so there the check applies only to browsers.
// The headers of a proxy make no difference, because a page can add them.
func MayBeRebound(r *http.Request) bool {
	if r.Host == "" || auth.OwnHost(r.Host) { // a load balancer's check may name no host, but a browser always does
		return false
	}
	return OnLoopbackPort(r) || fromBrowser(r.Header)
}

// fromBrowser relies on the two headers that a page cannot remove: browsers send Origin with each change, and Accept-Language with
// every request. A page can empty the latter, and in Firefox it can replace User-Agent.
//
// The fetch function of Node.js sends Accept-Language too, with Sec-Fetch-Mode but without Sec-Fetch-Site. A browser sends both of these
// or neither, and a page can set neither.
func fromBrowser(h http.Header) bool {
	has := func(name string) bool { return len(h.Values(name)) > 0 }
	nodeJS := has("Sec-Fetch-Mode") && !has("Sec-Fetch-Site")
	return has("Origin") || has("Accept-Language") && !nodeJS
}
