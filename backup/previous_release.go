package backup

import "github.com/gregor-broker/gregor/internal/rpc"

// This file has what the backup of a broker of release 0.8.0 needs from this release. COMPAT(0.8)

// undeleteSkippingCall is the name under which such a broker sends its orders. It rejects gregor tier repair, and undeletes without
// voiding the producers, while another broker does not know the call.
var undeleteSkippingCall = rpc.DefineAs[buildRequest, bool](rpc.WrappedResult, "undeleteSkipping")

// stepAnnouncements are part of the requests and responses of stepCall.
type stepAnnouncements struct {
	// Without Spans, a new leader does not continue the bundles of the previous restore point, and uploads their records again.
	Spans bool `json:"spans,omitempty"`
}

var announcedInSteps = stepAnnouncements{Spans: true}
