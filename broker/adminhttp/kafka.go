package adminhttp

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/webaccess"
	"github.com/gregor-broker/gregor/internal/admincall"
)

// maxCallBytes has room for the largest body and a path.
const maxCallBytes = MaxCommandBytes + 16<<10

// KafkaRoutes serves routes to the clients of the Kafka listeners; see package admincall.
type KafkaRoutes struct{ routes http.Handler }

type kafkaClientKey struct{}

// OverKafka guards the routes of commands with the permissions that they need over HTTP.
func (g Guards) OverKafka(handlers map[string]http.Handler) *KafkaRoutes {
	mux := http.NewServeMux()
	for pattern, handler := range handlers {
		switch row := rowOf(pattern); row.guard {
		case open:
			mux.Handle(pattern, handler)
		case command:
			mux.Handle(pattern, g.authorized(row, handler))
		}
	}
	if g.Identity != nil {
		mux.HandleFunc("GET "+admincall.ProcessesPath, g.Identity.serveProcesses)
	}
	return &KafkaRoutes{g.ownClusterOnly(mux)}
}

// authenticate says who sent a request. A Kafka listener has authenticated its client already.
func (g Guards) authenticate(r *http.Request, row *route) (auth.Requester, error) {
	who, overKafka := r.Context().Value(kafkaClientKey{}).(auth.Requester)
	if !overKafka {
		return g.Gate.Authenticate(r, row.action)
	}
	from := auth.HTTPOrigin{Local: who.Address.IsLoopback(), OwnHost: true} // no browser speaks Kafka's protocol
	if who.Principal.Is(auth.Anonymous) && !row.likeKafkaAPI && g.Gate.Policy().NeedsLogin(row.action, from) {
		return who, webaccess.ErrLogin
	}
	return who, nil
}

// SuperUsers returns the valid principals in a value of super.users.
func SuperUsers(list string) (all []auth.Principal) {
	for user := range strings.SplitSeq(list, ";") {
		if p, err := auth.ParsePrincipal(strings.TrimSpace(user)); err == nil {
			all = append(all, p)
		}
	}
	return all
}

// needsSuperUser says that a client of a Kafka listener may not make a change that goes beyond Kafka's APIs, such as undeleting a topic.
// Without an authorizer every permission is granted, and unlike http.address, these listeners are open to all applications.
// A bearer token gets no more over HTTP than over a Kafka listener.
func (g Guards) needsSuperUser(r *http.Request, row *route, who auth.Requester) bool {
	_, overKafka := r.Context().Value(kafkaClientKey{}).(auth.Requester)
	_, byToken := webaccess.BearerToken(r)
	if !overKafka && !byToken {
		return false
	}
	onlyReads := row.action == auth.ReadLink || row.action == auth.ReadProtectedMetrics
	if onlyReads || row.likeKafkaAPI || g.Gate.Policy().Authorizes {
		return false
	}
	if row.harmless && !who.Principal.Is(auth.Anonymous) {
		return false
	}
	local := who.Address.IsLoopback()
	if byToken { // the visitors of a proxy on this machine are not local
		from := auth.OriginOf(r.RemoteAddr, r.Host, r.Header)
		local = from.Local && from.OwnHost
	}
	return !local && !slices.ContainsFunc(g.SuperUsers, who.Principal.Is)
}

// Answer serves an encoded admincall.Request, and returns the encoded admincall.Response.
func (k *KafkaRoutes) Answer(ctx context.Context, who auth.Requester, message []byte) ([]byte, error) {
	w := &bufferedResponse{header: http.Header{}, status: http.StatusOK}
	if r, err := decodeCall(context.WithValue(ctx, kafkaClientKey{}, who), message); err != nil {
		Refuse(w, http.StatusBadRequest, err)
	} else {
		k.routes.ServeHTTP(w, r)
	}
	resp := admincall.Response{Status: w.status}
	if w.header.Get("Content-Type") == "application/json" {
		resp.Body = w.Bytes()
	}
	return json.Marshal(resp)
}

func decodeCall(ctx context.Context, message []byte) (*http.Request, error) {
	if len(message) > maxCallBytes {
		return nil, errors.New("the request is too large")
	}
	var call admincall.Request
	if err := json.Unmarshal(message, &call); err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, call.Method, call.Path, bytes.NewReader(call.Body))
	if err != nil {
		return nil, err
	}
	r.Header.Set(admincall.ClusterHeader, call.ClusterID)
	return r, nil
}

type bufferedResponse struct {
	bytes.Buffer
	header http.Header
	status int
}

func (w *bufferedResponse) Header() http.Header    { return w.header }
func (w *bufferedResponse) WriteHeader(status int) { w.status = status }
