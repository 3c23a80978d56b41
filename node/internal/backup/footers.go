package backup

import (
	"context"
	"iter"
	"sync"

	"github.com/gregor-broker/gregor/replication/tier/object"
)

// footerLoad is an item of a chain with its footer. footer and err are set before done is closed.
type footerLoad struct {
	object.Item
	done   chan struct{}
	footer *object.Footer
	// err is the item's Lost, or the error of reading its footer.
	err error
}

// walkFooters yields the items of a chain that end above an offset, in order, and loads the footers of the next items meanwhile. An error
// of the walk comes last.
func walkFooters(ctx context.Context, chain object.Chain, above int64, ahead readAhead) iter.Seq2[*footerLoad, error] {
	return func(yield func(*footerLoad, error) bool) {
		ctx, stop := context.WithCancel(ctx)
		var loading sync.WaitGroup
		var loads []*footerLoad // all but the first have reserved a place in ahead
		defer func() {
			stop()
			loading.Wait()
			ahead.release(max(len(loads)-1, 0))
		}()
		yieldOldest := func() bool {
			oldest := loads[0]
			<-oldest.done
			if loads[0], loads = nil, loads[1:]; len(loads) > 0 {
				ahead.release(1)
			}
			return yield(oldest, nil)
		}
		// The walk reads the footer of the last object of each group, so a partition with one object needs one request.
		read := object.FootersIn(chain.Store, chain.Folder)
		var ofWalk *object.Footer
		chain.Footers = func(ctx context.Context, ref object.Ref) (_ *object.Footer, err error) {
			ofWalk, err = read(ctx, ref)
			return ofWalk, err
		}
		var walkErr error
		for item, err := range chain.Walk(ctx, object.Above(above)) {
			if walkErr = err; err != nil {
				break
			}
			for len(loads) > 0 && !ahead.reserve(1) {
				if !yieldOldest() {
					return
				}
			}
			l := &footerLoad{Item: item, done: make(chan struct{}), footer: ofWalk, err: item.Lost}
			loads = append(loads, l)
			loading.Go(func() {
				defer close(l.done)
				if l.err == nil && (l.footer == nil || l.footer.Self().Ref != l.Ref) {
					l.footer, l.err = read(ctx, l.Ref)
				}
			})
		}
		for len(loads) > 0 {
			if !yieldOldest() {
				return
			}
		}
		if walkErr != nil {
			yield(nil, walkErr)
		}
	}
}
