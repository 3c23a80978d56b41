//go:build !linux

package rpc

import "net"

// HungUp returns false, because only Linux can tell without reading.
func HungUp(net.Conn) bool { return false }
