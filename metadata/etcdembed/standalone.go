package etcdembed

import (
	"context"
	"slices"
)

// standaloneHeader is sent by a member with Options.Standalone. While its value is formsAlone, the others form no cluster with that member.
const (
	standaloneHeader = "Gregor-Standalone"
	formsAlone       = "true"
	hasYielded       = "yielded"
)

// yieldToOtherStandalones makes one quorum of controllers that were all formatted with --standalone. Each of them serves the header
// before it asks. So of any two that reach each other, at least one sees the other, and then starts as an ordinary member.
func yieldToOtherStandalones(ctx context.Context, o *Options, outside *served) {
	if !o.Standalone || !outside.isNew.Load() {
		return
	}
	if slices.ContainsFunc(askAll(ctx, o, o.others()), func(a memberResponse) bool { return a.standalone != "" }) {
		o.Log.Warn().Msg("another controller was formatted with --standalone too; this controller joins the same quorum")
		o.Standalone, o.AutoJoin = false, true
		outside.yielded.Store(true)
	}
}

// isInitialController says that this member is in its own list of controllers, one of which has formed the cluster alone. Such a
// member joins by itself, because its broker could not run without a vote.
func isInitialController(o *Options, others []memberResponse) bool {
	return len(o.Contacts) == 0 && !o.Former && slices.ContainsFunc(others, func(a memberResponse) bool { return a.standalone == formsAlone })
}
