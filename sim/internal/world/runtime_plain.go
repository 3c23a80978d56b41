//go:build !simulation

package world

const plainRuntime = "world: this build has Go's own runtime; use go run ./sim"

func run(uint64, func()) { panic(plainRuntime) }
func collect()           { panic(plainRuntime) }
func setSkew(int64)      { panic(plainRuntime) }
