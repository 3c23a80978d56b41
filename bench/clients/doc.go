// Package clients has the loads on a broker. The raw clients cost next to nothing: they replay encoded requests, and let the kernel drop
// the records. The real producers are the programs in this directory, and compat-tests/timedproducer.
package clients
