//go:build simulation

package world

import _ "unsafe" // for go:linkname

//go:linkname run runtime.simRun
func run(seed uint64, f func())

//go:linkname collect runtime.simCollect
func collect()

//go:linkname setSkew runtime.simSetSkew
func setSkew(seconds int64)
