package node

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// closeStep is a part's place in the order of closing. A part ends before the parts that it uses.
type closeStep int

const (
	closeConnections closeStep = iota
	closeListeners
	closeRegistryServer
	closeHTTP
	closeBackground
	closeMarkers
	closeShareLeader
	closeShareStates
	closeSchemas
	closeTransactions
	closeGroups
	closeColdReads
	closePartitions
	closeControllerServer // clients retry after a closed connection, but not after a closed controller's BROKER_NOT_AVAILABLE
	closeController
	closePeers
	closeNodes
	closeHeartbeats
	closeLogs
	closeStore
	closeControllerPort
	closeDirectories
	closeLogLimit
	closeSteps
)

// onShutdown registers how a part ends that has just been opened. So a start that fails closes
// exactly what it opened.
func (n *Node) onShutdown(step closeStep, part string, end func(context.Context) error) {
	n.closers[step] = func(ctx context.Context) error {
		if err := end(ctx); err != nil {
			return fmt.Errorf("%s: %w", part, err)
		}
		return nil
	}
}

// onClose is onShutdown for a part whose end cannot fail.
func (n *Node) onClose(step closeStep, end func()) {
	n.closers[step] = func(context.Context) error {
		end()
		return nil
	}
}

// Close shuts the node down in this order: it calls HandOver, stops accepting connections, completes the
// requests in flight, flushes the logs and marks them clean, and ends the node's registration. If ctx
// ends first, the remaining work is aborted. Later calls wait for the first call.
func (n *Node) Close(ctx context.Context) error {
	n.closeOnce.Do(func() { n.closeErr = n.closeParts(ctx) })
	return n.closeErr
}

func (n *Node) closeParts(ctx context.Context) error {
	short, cancel := context.WithTimeout(ctx, handOverRest)
	n.HandOver(short)
	cancel()
	var errs []error
	for _, end := range n.closers {
		if end != nil {
			errs = append(errs, end(ctx))
		}
	}
	return errors.Join(errs...)
}

// drainTimeout is what requests in process get to be answered: the logs must
// have time left to be flushed and marked clean.
const drainTimeout = 5 * time.Second

// drain ends the connections, first with an answer to what they asked, then by
// force.
func (n *Node) drain(ctx context.Context) error {
	short, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	err := n.server.Shutdown(short)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		n.log.Warn().Dur("after", drainTimeout).Msg("cut off connections with unfinished requests")
		return nil
	}
	return err
}

func (n *Node) stopListening() {
	for _, l := range n.listening {
		for _, socket := range l.sockets {
			_ = socket.Close() // the server closed it if it served
		}
	}
	n.serving.Wait()
}
