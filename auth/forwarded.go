package auth

import (
	"net/netip"
	"slices"
	"strings"
)

// forwardingHeaders are what proxies add.
var forwardingHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Prefix", "X-Forwarded-Proto", "X-Real-Ip", "Cf-Connecting-Ip", "True-Client-Ip"}

// Forwarded reports whether the headers of an HTTP request show a proxy. Then the request's
// address is not the requester's.
func Forwarded(headers map[string][]string) bool {
	return slices.ContainsFunc(forwardingHeaders, func(name string) bool { return len(headers[name]) > 0 })
}

// OwnHost reports whether an HTTP request's host is one that no other web site can have. A public DNS name has
// a dot, and its owner can point it at any address.
func OwnHost(host string) bool {
	if i := strings.LastIndexByte(host, ':'); strings.Count(host, ":") == 1 || i > 0 && host[i-1] == ']' {
		host = host[:i]
	}
	host = strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
	if _, err := netip.ParseAddr(host); err == nil {
		return true
	}
	return host != "" && (!strings.Contains(host, ".") || strings.HasSuffix(host, ".localhost") || strings.HasSuffix(host, ".internal"))
}
