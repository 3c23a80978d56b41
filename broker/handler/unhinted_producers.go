package handler

import "time"

// firstHintedProduce is the first version of Produce whose response can name the new leader (KIP-951).
const firstHintedProduce = 10

// LastUnhintedProduce returns about when the last Produce request arrived whose response cannot name a new leader.
// Such a client learns of a new leader only from its next Metadata request.
func (b *Broker) LastUnhintedProduce() time.Time { return time.UnixMilli(b.lastUnhintedMs.Load()) }

func (b *Broker) noteUnhintedProduce(now time.Time) {
	const precisionMs = 100 // most requests must not write a value that all connections share
	if ms := now.UnixMilli() / precisionMs * precisionMs; b.lastUnhintedMs.Load() != ms {
		b.lastUnhintedMs.Store(ms)
	}
}
