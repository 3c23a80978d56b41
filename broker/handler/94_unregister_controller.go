package handler

import "github.com/twmb/franz-go/pkg/kmsg"

// UnregisterController (94), version 0 (KIP-1312): forgets a controller that does not
// come back. Its vote is another matter (RemoveRaftVoter), and one that runs registers
// again.
func unregisterController(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.UnregisterControllerRequest)
	resp := req.ResponseKind().(*kmsg.UnregisterControllerResponse)
	ctx, cancel := r.withTimeout(0)
	defer cancel()
	result, err := b.Cluster.UnregisterController(ctx, req.ControllerID)
	if err != nil {
		result.Err = err
	}
	resp.ErrorCode, resp.ErrorMessage = failure(result.Err, result.Message)
	return resp, nil
}
