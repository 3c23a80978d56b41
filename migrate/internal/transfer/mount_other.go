//go:build !linux

package transfer

func mountID(string) uint64 { return 0 }
