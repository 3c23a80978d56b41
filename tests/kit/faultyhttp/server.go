// Package faultyhttp plays the faults of package remote in HTTP, for the tests of the buckets' drivers.
package faultyhttp

import (
	"bytes"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"sync/atomic"

	"github.com/gregor-broker/gregor/storage/remote"
)

// Server stands in front of a store's server.
type Server struct {
	Next http.Handler
	// Stored is the status of a successful PUT.
	Stored int
	fault  atomic.Int32
}

// Fail gives all following requests a fault.
func (s *Server) Fail(fault remote.Fault) { s.fault.Store(int32(fault)) }

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client gave up
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	switch fault := remote.Fault(s.fault.Load()); {
	case fault == remote.Unavailable:
		http.Error(w, "<Error><Code>SlowDown</Code></Error>", http.StatusServiceUnavailable)
	case fault == remote.NoAnswer:
		<-r.Context().Done()
	case fault == remote.Full && r.Method == http.MethodPut:
		http.Error(w, "<Error><Code>XMinioStorageFull</Code></Error>", http.StatusInsufficientStorage)
	case fault == remote.NotStored && r.Method == http.MethodPut:
		w.WriteHeader(s.Stored)
	case fault == remote.ResponseLost:
		s.Next.ServeHTTP(httptest.NewRecorder(), r)
		panic(http.ErrAbortHandler)
	case fault == remote.ShortRange:
		whole := httptest.NewRecorder()
		s.Next.ServeHTTP(whole, r)
		maps.Copy(w.Header(), whole.Header())
		w.WriteHeader(whole.Code)
		_, _ = w.Write(whole.Body.Bytes()[:whole.Body.Len()/2])
	default:
		s.Next.ServeHTTP(w, r)
	}
}
