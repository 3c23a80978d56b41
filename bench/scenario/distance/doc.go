// Package distance measures brokers that are far from each other.
package distance
