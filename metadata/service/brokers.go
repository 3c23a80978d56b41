package service

import "github.com/gregor-broker/gregor/metadata"

// RunningBrokers returns an empty request for each active broker, for rpc.Call.AskEach.
func RunningBrokers(img *metadata.Image) map[int32]struct{} {
	brokers := map[int32]struct{}{}
	for _, b := range img.Brokers() {
		if b.Active() {
			brokers[b.ID] = struct{}{}
		}
	}
	return brokers
}
