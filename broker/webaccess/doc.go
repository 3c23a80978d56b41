// Package webaccess authenticates the sender of an HTTP request as one of the broker's users,
// and checks that user's permissions.
//
//	Gate      authentication, by HTTP Basic, a bearer token or a TLS client certificate, and the authorizer's decisions
//	Listener  one port for HTTP and HTTPS
//	BoundTo   the check of host names against DNS rebinding
//
// Checking a plain password against SCRAM credentials costs the server much time; Kafka protocol
// clients do that work themselves. So the Gate caches successful checks, checks one password
// at a time, and limits password guessing.
package webaccess
