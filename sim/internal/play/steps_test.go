package main

import (
	"slices"
	"testing"
)

func TestFramesAreFoundInWritesOfAnySize(t *testing.T) {
	stream := []byte{0, 0, 0, 4, 0, 26, 9, 9, 0, 0, 0, 2, 0, 1, 0, 0, 0, 9, 0, 3}
	for size := 1; size <= len(stream); size++ {
		var keys []int16
		write := splitFrames(func(key int16) { keys = append(keys, key) })
		for piece := range slices.Chunk(stream, size) {
			write(piece)
		}
		if !slices.Equal(keys, []int16{26, 1}) {
			t.Errorf("writes of %d bytes: got the keys %v", size, keys)
		}
	}
}
