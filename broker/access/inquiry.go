package access

// Inquiry collects the questions of one request. Each is decided once, however often the request
// names the resource, and makes one line of the audit log. Without an Authorizer it allows everything.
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
