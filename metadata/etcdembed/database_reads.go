package etcdembed

import (
	"bytes"
	"io"
	"net/http"
	"sync"

	"go.etcd.io/etcd/server/v3/etcdserver"
)

// maxReadRequestBytes limits the body of a request that reads the database. The body has a revision at most.
const maxReadRequestBytes = 4 << 10

// guardDatabaseReads lets the requests of other members read the server's database only while the database is open.
//
// The port stays open while the server stops, because a leader needs the port to transfer its leadership. A read of the
// closed database panics while it holds a lock of etcd, and each later read then waits for that lock for ever.
func guardDatabaseReads(server *etcdserver.EtcdServer, next http.Handler) http.Handler {
	var reads sync.RWMutex
	// etcd closes the database only after its attached goroutines have ended.
	server.GoAttach(func() {
		<-server.StoppingNotify()
		reads.Lock()
		defer reads.Unlock()
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// The other requests wait for the raft log or for the server's end, so the server must not wait for them.
		if r.URL.Path != "/version" && r.URL.Path != etcdserver.PeerHashKVPath {
			next.ServeHTTP(w, r)
			return
		}
		// The body is read first, so that a member that hangs cannot delay the stop.
		body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxReadRequestBytes))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		reads.RLock()
		defer reads.RUnlock()
		select {
		case <-server.StoppingNotify():
			http.Error(w, "stopping", http.StatusServiceUnavailable)
		default:
			next.ServeHTTP(w, r)
		}
	})
}
