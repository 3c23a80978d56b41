package clients

import (
	"slices"

	"github.com/gregor-broker/gregor/internal/text"
)

// mostClientIDs limits the client ids of one application. Libraries number their ids, so an application that creates a producer for each
// record would otherwise displace the rows of all other applications.
const mostClientIDs = 50

// countClientID counts a request for the connection's client id. The caller holds the meter's lock.
func (m *Meter) countClientID() {
	if m.clientID == "" {
		return
	}
	if m.last.clientID == nil {
		m.last.clientID = m.counter(act{UsesClientID, text.Clip(m.clientID)})
	}
	m.last.clientID.count++
}

func (k Key) isClientID() bool { return k.Verb == UsesClientID && k.Object != Other }

// admitsClientID says whether an application may get a row for another client id. At the limit, the table forgets the application's
// oldest id that has no connection.
func (t *Table) admitsClientID(application ID) bool {
	known := t.clientIDs[application]
	if len(known) < mostClientIDs {
		return true
	}
	oldest := slices.IndexFunc(known, func(e *entry) bool { return e.inClosed != nil })
	if oldest < 0 {
		return false
	}
	t.remove(known[oldest])
	return true
}

func (t *Table) forgetClientID(gone *entry) {
	t.clientIDs[gone.ID] = slices.DeleteFunc(t.clientIDs[gone.ID], func(e *entry) bool { return e == gone })
	if len(t.clientIDs[gone.ID]) == 0 {
		delete(t.clientIDs, gone.ID)
	}
}
