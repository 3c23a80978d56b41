//go:build !linux

package broker

// HungUp implements handler.Client. Only Linux can tell without reading.
func (*conn) HungUp() bool { return false }
