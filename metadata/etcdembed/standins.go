package etcdembed

import (
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"go.etcd.io/etcd/server/v3/embed"
)

// A server that joins asks the members for their list and their versions while it starts, which is
// before its transport can be diverted. So it is given a stand-in on loopback for each member.
// Stand-ins pass on these two questions and nothing else, and end with the start. Their
// addresses are never stored: the cluster's log brings the real ones.

// serveStandIns starts the stand-ins and names them in cfg.
func (t *memberTransport) serveStandIns(o *Options, cfg *embed.Config) (stop func(), _ error) {
	var listeners []net.Listener
	initial := []string{o.Name + "=" + o.url(o.Members[o.Name])}
	for name, address := range o.Members {
		if name == o.Name {
			continue
		}
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			for _, l := range listeners {
				l.Close()
			}
			return nil, err
		}
		listeners = append(listeners, l)
		t.standIns[l.Addr().String()] = address
		initial = append(initial, name+"=http://"+l.Addr().String())
	}
	cfg.InitialCluster = strings.Join(initial, ",")
	server := &http.Server{Handler: http.HandlerFunc(t.passOn), ReadHeaderTimeout: headerTimeout}
	var serving sync.WaitGroup
	for _, l := range listeners {
		serving.Go(func() { _ = server.Serve(l) }) // it ends when it is closed
	}
	return func() {
		_ = server.Close()
		serving.Wait()
	}, nil
}

// passOn answers for a member. Without an answer it hangs up, as a member does that is down.
func (t *memberTransport) passOn(w http.ResponseWriter, r *http.Request) {
	if t.standIns[r.Host] == "" || r.URL.Path != "/members" && r.URL.Path != "/version" {
		panic(http.ErrAbortHandler)
	}
	req, err := http.NewRequestWithContext(r.Context(), http.MethodGet, "http://"+r.Host+r.URL.Path, nil)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	resp, err := t.RoundTrip(req)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxMembersResponseBytes))
	if err != nil || resp.StatusCode != http.StatusOK {
		panic(http.ErrAbortHandler)
	}
	var urls []string
	for standIn, address := range t.standIns {
		for _, scheme := range []string{"http://", "https://"} {
			urls = append(urls, strconv.Quote(scheme+address), strconv.Quote("http://"+standIn))
		}
	}
	w.Header().Set(clusterHeader, resp.Header.Get(clusterHeader))
	_, _ = strings.NewReplacer(urls...).WriteString(w, string(body)) // the server asks the next member
}

// listsStandIns reports whether the server still knows a member by its stand-in. Other nodes must
// not be told such a list.
func (t *memberTransport) listsStandIns() bool {
	for _, m := range t.routes.server.Cluster().Members() {
		for _, url := range m.PeerURLs {
			if address, inClear := strings.CutPrefix(url, "http://"); inClear && t.standIns[address] != "" {
				return true
			}
		}
	}
	return false
}
