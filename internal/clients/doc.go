// Package clients counts what the applications of a broker do, in one bounded table in memory.
//
// An application is a principal and a name, which comes from the client id. A row of the table is an application, a verb and an object,
// such as "shop writes orders". Every view of the commands, the console and the doctor filters these rows.
//
// Each connection counts in its own Meter, so that requests share no lock. The Table empties the meters at each tick, for a query, and
// when a connection closes. The package has no goroutine. The Table's lock is taken before a Meter's.
package clients
