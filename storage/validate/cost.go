package validate

import (
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/logconfig"
)

// Cost estimates how long Produced takes, as the number of uncompressed bytes that take as long.
func Cost(records []byte, cfg *logconfig.Config) int {
	batch, _, err := protocol.NextBatch(records)
	if err != nil {
		return 0
	}
	return len(batch) * costPerByte(batch.Codec(), targetCodec(cfg, batch.Codec()))
}

// costPerByte is for a batch that arrives with one codec and is stored with another, or with the same.
func costPerByte(arrived, stored protocol.Codec) int {
	const usualExpansion = 4
	switch arrived {
	case stored:
		return decodeCost(arrived)
	case protocol.None:
		return codecCost(stored)
	}
	return codecCost(arrived) + usualExpansion*codecCost(stored)
}

// decodeCost is for each byte of a batch that is only validated. The costs are low enough that a request with four usual batches of the
// Java producer is no bulk work, which would add a tenth to its CPU time.
func decodeCost(codec protocol.Codec) int {
	switch codec {
	case protocol.LZ4, protocol.Snappy:
		return 2
	case protocol.Zstd:
		return 4
	case protocol.Gzip:
		return 6
	default:
		return codecCost(codec)
	}
}

// codecCost is for each byte that a codec reads, in either direction.
func codecCost(codec protocol.Codec) int {
	switch codec {
	case protocol.None:
		return 1
	case protocol.LZ4, protocol.Snappy:
		return 4
	default:
		return 12
	}
}
