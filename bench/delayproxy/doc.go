// Package delayproxy delays the connections between brokers, as a long distance does.
package delayproxy
