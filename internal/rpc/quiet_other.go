//go:build !unix

package rpc

import "net"

func Quiet(net.Conn) bool { return true }
