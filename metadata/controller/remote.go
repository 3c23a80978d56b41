package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// Call sends a request to a node, at the address that the metadata has for the node as
// controller or as broker, and returns the response. The other node passes the message to
// its [Controller.Answer].
type Call func(ctx context.Context, node int32, message []byte) ([]byte, error)

// opRequest and opResponse are the call of an operation.
type opRequest struct {
	Args    json.RawMessage `json:"args"`
	Retried bool            `json:"retried,omitempty"`
}

type opResponse[R any] struct {
	Results []callResult[R] `json:"results"`
	// Revision is that of an image which shows what was done.
	Revision int64 `json:"revision,omitempty"`
}

// defineCall declares the call of an operation with the arguments A and the results R.
func defineCall[A, R any](name string) rpc.Call[opRequest, opResponse[R]] {
	call := rpc.DefineAs[opRequest, opResponse[R]](rpc.Flat, name)
	call.DeclareRaw("args", reflect.TypeFor[A]())
	return call
}

// callResult is one result without its error, and that.
type callResult[R any] struct {
	Result R      `json:"result"`
	Code   int16  `json:"code,omitempty"`
	Text   string `json:"text,omitempty"`
}

// remotePause is how long to wait for news of another controller before the
// same one is asked again.
const remotePause = 50 * time.Millisecond

// do has an operation decided, here or by the node that is controller.
//
// An attempt whose outcome is unknown is followed by another; see retried.go.
func (d *definition[A, R]) do(ctx context.Context, c *Controller, args A) ([]R, error) {
	op := d.with(c, args)
	ctx, cancel := rpc.WithDeadline(ctx)
	defer cancel()
	first := c.newest.load()
	if op.byNameFor == 0 {
		return attempt(ctx, c, op, first, false)
	}
	short, stop := context.WithTimeout(ctx, op.byNameFor)
	defer stop()
	results, err := attempt(short, c, op, first, false)
	if errors.Is(err, kerr.RequestTimedOut) && short.Err() != nil && ctx.Err() == nil {
		return attempt(ctx, c, op.again(first), first, true)
	}
	return results, err
}

// attempt repeats an operation until a controller has decided it or ctx ends. first is the image from before the first attempt.
func attempt[A, R any](ctx context.Context, c *Controller, op operation[A, R], first *metadata.Image, retried bool) ([]R, error) {
	unknownOutcome := func() {
		if retried = true; op.again != nil {
			op = op.again(first)
		}
	}
	for {
		results, revision, err := decideHere(ctx, c, op, retried)
		if errors.Is(err, errReplaced) {
			unknownOutcome()
		}
		img := c.newest.load()
		if c.opts.Call != nil && errors.Is(err, kerr.NotController) {
			results, revision, err = ask(ctx, c, op, img, retried)
		} else if err != nil {
			return nil, err
		}
		switch {
		case err == nil:
			// What was answered is true here, once the subscribers have applied it.
			if err := c.published.awaitRevision(ctx, revision); err != nil {
				return nil, c.gaveUp()
			}
			if op.stamps {
				c.awaitStamp(ctx, revision)
			}
			if retried && op.recognize != nil {
				op.recognize(first, c.Image(), results)
			}
			return results, nil
		case rpc.AllAre(err, rpc.ErrNoResponse, kerr.BrokerNotAvailable, kerr.NotController): // a controller that stops or is replaced may have decided
			c.log.Debug().Err(err).Int32("controller", img.ControllerID()).Str("request", op.name).Msg("asking again")
			if !errors.Is(err, rpc.ErrNotSent) {
				unknownOutcome()
			}
		default:
			return nil, err
		}
		if err := c.awaitOther(ctx, img); err != nil {
			return nil, err
		}
	}
}

// awaitOther waits for another controller than that of img, for a moment.
func (c *Controller) awaitOther(ctx context.Context, img *metadata.Image) error {
	short, cancel := context.WithTimeout(ctx, remotePause)
	defer cancel()
	err := c.newest.await(short, func(now *metadata.Image) bool {
		return now.ControllerID() >= 0 && now.ControllerFence() != img.ControllerFence()
	})
	if err == nil || ctx.Err() == nil && c.ctx.Err() == nil {
		return nil
	}
	return c.gaveUp()
}

// gaveUp says why waiting came to nothing.
func (c *Controller) gaveUp() error {
	if c.ctx.Err() != nil {
		return kerr.BrokerNotAvailable
	}
	return kerr.RequestTimedOut
}

// ask sends an operation to the controller of img.
func ask[A, R any](ctx context.Context, c *Controller, op operation[A, R], img *metadata.Image, retried bool) ([]R, int64, error) {
	args, err := json.Marshal(op.args)
	if err != nil {
		return nil, 0, fmt.Errorf("controller: encode %s: %w", op.name, err)
	}
	ctx, stop := rpc.While(ctx, c.newest.await, func(now *metadata.Image) bool {
		return now.Revision < img.Revision || now.ControllerFence() == img.ControllerFence()
	})
	defer stop()
	resp, err := op.call.Ask(ctx, c.calls, img.ControllerID(), opRequest{args, retried})
	if err != nil {
		return nil, 0, err
	}
	results := make([]R, len(resp.Results))
	for i, coded := range resp.Results {
		results[i] = coded.Result
		if coded.Code != 0 {
			*op.fault(&results[i]) = remoteError(coded.Code, coded.Text)
		}
	}
	return results, resp.Revision, nil
}

func remoteError(code int16, text string) error {
	err := kerr.ErrorForCode(code)
	if err == nil || text == "" || text == err.Error() {
		return err
	}
	return fmt.Errorf("%w: %s", err, text)
}

// maxHandlingTime limits the work on a request whose caller has no deadline. It is longer than any caller waits.
const maxHandlingTime = time.Minute

// Answer handles a request that another node sent through its Call. The caller has verified
// that the sender is a node of this cluster. There is always a response, no later than
// the sender's timeout; the response reports any error.
func (c *Controller) Answer(ctx context.Context, message []byte) []byte {
	ctx, cancel := context.WithTimeout(ctx, maxHandlingTime)
	defer cancel()
	return c.calls.Answer(ctx, message)
}

// handleCalls registers the operations, and the calls that any node handles.
func (c *Controller) handleCalls() {
	for _, handle := range handlers {
		handle(c)
	}
	appliedCall.Handle(c.calls, c.handleApplied)
	decidingCall.Handle(c.calls, c.handleDeciding)
	logEndsCall.Handle(c.calls, c.handleLogEnds)
}

func (d *definition[A, R]) handle(c *Controller) {
	d.call.Handle(c.calls, func(ctx context.Context, req opRequest) (none opResponse[R], _ error) {
		var args A
		if err := json.Unmarshal(req.Args, &args); err != nil {
			return none, kerr.InvalidRequest
		}
		op := d.with(c, args)
		results, revision, err := decideHere(ctx, c, op, req.Retried)
		if err != nil {
			return none, err
		}
		coded := make([]callResult[R], len(results))
		for i, r := range results {
			if fault := op.fault(&r); *fault != nil {
				coded[i].Code, coded[i].Text = protocol.Code(*fault), (*fault).Error()
				*fault = nil
			}
			coded[i].Result = r
		}
		return opResponse[R]{coded, revision}, nil
	})
}

// decideHere has an operation decided on this node, and returns the revision of an
// image that shows what was done; NOT_CONTROLLER if it is not the controller.
func decideHere[A, R any](ctx context.Context, c *Controller, op operation[A, R], retried bool) ([]R, int64, error) {
	var results []R
	var written []*metadata.Image // the images of the decisions that may be in the store
	if op.gather != nil && c.newest.load().ControllerID() == c.opts.NodeID {
		op.gather(ctx, c, &op.args)
	}
	elects := op.elects != nil && op.elects(op.args)
	revision, err := c.submit(&request{ctx: ctx, elects: elects, retried: retried, decide: func(img *metadata.Image, retried bool) (plans []metadata.Plan, ok bool) {
		results, plans = op.decide(state{c, img, retried}, op.args)
		if retried && op.recognize != nil {
			for _, first := range written {
				op.recognize(first, img, results)
			}
		}
		if !changesNothing(plans) && !slices.Contains(written, img) {
			written = append(written, img)
		}
		ok = true
		for i := range results {
			ok = ok && *op.fault(&results[i]) == nil
		}
		return plans, ok
	}})
	if err != nil {
		return nil, 0, err
	}
	return results, revision, nil
}
