package controller

import (
	"context"
	"reflect"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
)

// definition is a kind of request that only the controller decides. Nodes send the name, the arguments A and the results R as JSON, so
// these must stay compatible. Unexported fields of A stay on their node. R has its error in a field Err.
type definition[A, R any] struct {
	name     string
	call     rpc.Call[opRequest, opResponse[R]]
	decide   func(state, A) ([]R, []metadata.Plan)
	onRepeat func(*operation[A, R])
	errField []int
	stamps   bool
	elects   func(A) bool
	read     func(*Controller, *A)
	gather   func(context.Context, *Controller, *A)
}

// state is what a decision is made on; see request.decide.
type state struct {
	*Controller
	img     *metadata.Image
	retried bool
}

// handlers has a function for each definition, which lets other nodes call it.
var handlers []func(*Controller)

// define declares an operation, in a package variable. onRepeat says what an attempt means that follows one with an unknown outcome:
// same, removal, or a function that applies the rules of retried.go.
func define[A, R any](name string, decide func(state, A) ([]R, []metadata.Plan), onRepeat func(*operation[A, R])) *definition[A, R] {
	d := defineLocal(decide, onRepeat)
	d.name, d.call = name, defineCall[A, R](name)
	handlers = append(handlers, d.handle)
	return d
}

// defineLocal is define for an operation that other nodes cannot call.
func defineLocal[A, R any](decide func(state, A) ([]R, []metadata.Plan), onRepeat func(*operation[A, R])) *definition[A, R] {
	field, _ := reflect.TypeFor[R]().FieldByName("Err")
	d := &definition[A, R]{decide: decide, onRepeat: onRepeat, errField: field.Index}
	d.fault(new(R)) // panics at the start if R lacks the field
	return d
}

// fault is where a result keeps its error.
func (d *definition[A, R]) fault(result *R) *error {
	return reflect.ValueOf(result).Elem().FieldByIndex(d.errField).Addr().Interface().(*error)
}

// stamping makes the response wait for Controller.awaitStamp.
func (d *definition[A, R]) stamping() *definition[A, R] {
	d.stamps = true
	return d
}

// electing says when the decision changes what elections depend on.
func (d *definition[A, R]) electing(when func(A) bool) *definition[A, R] {
	d.elects = when
	return d
}

func always[A any](A) bool { return true }

// reading adds to the arguments on each node that has the request, because a decision must not read files.
func (d *definition[A, R]) reading(read func(*Controller, *A)) *definition[A, R] {
	d.read = read
	return d
}

// gathering lets the controller add what other nodes know to the arguments, before it decides.
func (d *definition[A, R]) gathering(gather func(context.Context, *Controller, *A)) *definition[A, R] {
	d.gather = gather
	return d
}

// operation is one request. The definition's onRepeat may set the fields after args.
type operation[A, R any] struct {
	*definition[A, R]
	c    *Controller
	args A
	// again makes the operation that follows an attempt with an unknown outcome; nil for the same operation.
	// recognize corrects the results of a later attempt, and may be nil. See retried.go for both.
	again     func(first *metadata.Image) operation[A, R]
	recognize func(first, now *metadata.Image, results []R)
	// byNameFor is how long the operation may wait for the controller before again replaces it; 0 for no limit.
	byNameFor time.Duration
}

func (d *definition[A, R]) with(c *Controller, args A) operation[A, R] {
	op := operation[A, R]{definition: d, c: c, args: args}
	if d.read != nil {
		d.read(c, &op.args)
	}
	d.onRepeat(&op)
	return op
}

// single adapts a decision with one result and one plan.
func single[R any](result R, plan metadata.Plan) ([]R, []metadata.Plan) {
	return []R{result}, []metadata.Plan{plan}
}

// outcomeOf adapts a decision with one outcome for all its plans.
func outcomeOf(o metadata.Outcome, plans []metadata.Plan) ([]metadata.Outcome, []metadata.Plan) {
	return []metadata.Outcome{o}, plans
}

// perTopic adapts decisions on topics.
func perTopic(decisions []metadata.TopicDecision, validateOnly bool) (results []metadata.TopicResult, plans []metadata.Plan) {
	for _, d := range decisions {
		results = append(results, d.Result)
		if !validateOnly {
			plans = append(plans, d.Plan)
		}
	}
	return results, plans
}

// one is the result of an operation that has a single one.
func one[R any](results []R, err error) (none R, _ error) {
	if err != nil {
		return none, err
	}
	return results[0], nil
}
