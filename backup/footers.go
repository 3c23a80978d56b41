package backup

import (
	"context"
	"errors"
	"iter"

	"golang.org/x/sync/semaphore"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// footerLoad is an item of a chain with its footer.
type footerLoad struct {
	object.Item
	footer *object.Footer
	// err is the item's Lost, or the error of reading its footer.
	err error
}

var errWalkEnded = errors.New("the caller wants no further footer")

// walkFooters yields the items of a chain that end above an offset, in order, and loads the footers of the next items meanwhile. An error
// of the walk comes last.
func walkFooters(ctx context.Context, chain object.Chain, above int64, ahead *semaphore.Weighted) iter.Seq2[*footerLoad, error] {
	return func(yield func(*footerLoad, error) bool) {
		loads := overlap.NewWindow(ctx, ahead, func(l *footerLoad) error {
			if !yield(l, nil) {
				return errWalkEnded
			}
			return nil
		})
		defer loads.Close()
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
			l := &footerLoad{Item: item, footer: ofWalk, err: item.Lost}
			err = loads.Start(1, func(ctx context.Context) *footerLoad {
				if l.err == nil && (l.footer == nil || l.footer.Self().Ref != l.Ref) {
					l.footer, l.err = read(ctx, l.Ref)
				}
				return l
			})
			if err != nil {
				return
			}
		}
		if loads.Finish() == nil && walkErr != nil {
			yield(nil, walkErr)
		}
	}
}
