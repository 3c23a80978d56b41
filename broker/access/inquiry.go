package access

import "github.com/rs/zerolog"

// Inquiry collects the questions of one request. Each makes at most one line of the audit log, however often the request
// names the resource. Without an Authorizer it allows everything.
type Inquiry struct {
	Authorizer *Authorizer
	Client     Client
	asked      map[Question]cachedDecision
}

type cachedDecision struct {
	decision Decision
	count    int
	direct   bool
}

// maxKeptDecisions is the size of the largest map that is kept for the next request. A map never shrinks, and iterating or
// clearing it costs as much as at its largest size.
const maxKeptDecisions = 64

// Begin starts a request. The memory of the last one is used again, unless that request was large.
func (i *Inquiry) Begin(a *Authorizer, c Client) {
	i.Authorizer, i.Client = a, c
	if i.asked == nil {
		i.asked = map[Question]cachedDecision{}
	}
}

// Ask reports whether the client has a right. direct says that the client asked for the action
// itself, so that a denial belongs in the audit log.
func (i *Inquiry) Ask(q Question, direct bool) bool {
	if i.Authorizer == nil {
		return true
	}
	asked, known := i.asked[q]
	if !known {
		asked.decision = i.Authorizer.Decide(i.Client, q)
		// Growing the map costs more than deciding again, so a large request keeps only what the audit log may need.
		if len(i.asked) >= maxKeptDecisions && asked.decision.Allowed && i.Authorizer.AuditLevel() > zerolog.DebugLevel {
			return true
		}
	}
	asked.count++
	asked.direct = asked.direct || direct
	i.asked[q] = asked
	return asked.decision.Allowed
}

// End writes the audit log for a request of the named API.
func (i *Inquiry) End(api string) {
	for q, asked := range i.asked {
		i.Authorizer.Audit(i.Client, api, q, asked.decision, asked.count, asked.direct)
	}
	if len(i.asked) > maxKeptDecisions {
		i.asked = nil
	}
	clear(i.asked)
	i.Authorizer = nil
}
