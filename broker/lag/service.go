package lag

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/auth"
	"github.com/gregor-broker/gregor/broker/adminhttp"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
)

const (
	// Path is the route that looks up positions. Its parameter positions is a JSON array of Position, and its response has an Unread for
	// each, or null if the leader did not respond or the user may not describe the topic.
	Path = "/groups/unread"
	// MostPositions is how many positions one request to Path may have.
	MostPositions = 1000

	routeTimeout = 3 * time.Second
)

// Service spares gregor group lag the download of a batch for each timestamp. ListOffsets shows timestamps with the same permission.
type Service struct {
	Meter       Meter
	MayDescribe func(who auth.Requester, kind metadata.ACLResourceType, name string) bool
}

// Offer has the route Path.
func (s Service) Offer() service.Offer {
	return service.Offer{Routes: map[string]http.Handler{"GET " + Path: adminhttp.Command(s.serve)}}
}

func (s Service) serve(r *http.Request, who auth.Requester) (any, error) {
	var positions []Position
	if err := json.Unmarshal([]byte(r.URL.Query().Get("positions")), &positions); err != nil || len(positions) > MostPositions {
		return nil, fmt.Errorf("the parameter positions must be a JSON array of at most %d positions: %w", MostPositions, kerr.InvalidRequest)
	}
	visible := map[string]bool{}
	for _, p := range positions {
		if _, known := visible[p.Topic]; !known {
			visible[p.Topic] = s.MayDescribe(who, metadata.ACLTopic, p.Topic)
		}
	}
	ctx, cancel := context.WithTimeout(r.Context(), routeTimeout)
	defer cancel()
	found := s.Meter.Measure(ctx, slices.DeleteFunc(slices.Clone(positions), func(p Position) bool { return !visible[p.Topic] }))
	results := make([]*Unread, len(positions))
	for i, p := range positions {
		if unread, known := found[p]; known {
			results[i] = &unread
		}
	}
	return results, nil
}
