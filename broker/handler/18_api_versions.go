package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/admincall"
	"github.com/gregor-broker/gregor/metadata"
)

// ApiVersions (18), versions 0 to 5.
//
//   - v0 to v2 list the served APIs; v1 added the throttle time.
//   - v3 (KIP-511, KIP-584) is flexible, names the client's software and
//     carries the features this broker supports and the levels finalized in
//     the cluster, as of a revision of the metadata. As Kafka does, v3 leaves
//     out supported features whose lowest version is 0, which older clients
//     take for an error (KAFKA-17011); v4 lists them all.
//   - v5 (KIP-1242) tells which broker of which cluster the client believes to
//     talk to. Where that is another one, REBOOTSTRAP_REQUIRED has it begin anew
//     with its bootstrap addresses. A cluster with a link then closes the connection,
//     which Kafka does not: Java 4.4 keeps the one to its group's coordinator, and never
//     sends on it again. From a switch on, the source's id counts as this cluster's.
//   - GetTelemetrySubscriptions and PushTelemetry are listed where somebody wants what
//     clients push (KIP-714), and to clients whom that serves (apiKeysFor).
//   - A version that is too new is answered as v0 with UNSUPPORTED_VERSION and
//     the one row of this API, so that the client can ask again.
//   - A client software name or version that does not match
//     [a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])? gets INVALID_REQUEST.
//
// The response header is always v0, whatever the version: a client that does
// not know yet what the broker speaks must be able to read it.
func apiVersions(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.ApiVersionsRequest)
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	r.Conn.Traits.sentApiVersionsV0 = req.Version == 0
	if req.Version >= 3 {
		if !validSoftwareName(req.ClientSoftwareName) || !validSoftwareName(req.ClientSoftwareVersion) {
			resp.ErrorCode = kerr.InvalidRequest.Code
			return resp, nil
		}
		if resp.ErrorCode = b.checkAddressee(req); resp.ErrorCode != 0 {
			r.Conn.Misdirected = resp.ErrorCode == kerr.RebootstrapRequired.Code && b.Cluster.Image().Link() != nil
			return resp, nil
		}
		r.Conn.SoftwareName, r.Conn.SoftwareVersion = req.ClientSoftwareName, req.ClientSoftwareVersion
		r.Conn.Traits = traitsOf(req.ClientSoftwareName)
		r.Conn.Meter.SetSoftware(req.ClientSoftwareName + " " + req.ClientSoftwareVersion)
	}
	resp.ApiKeys = b.apiKeysFor(r)
	if b.AdminCalls != nil && req.ClientSoftwareName == admincall.Name {
		resp.ApiKeys = append(slices.Clip(resp.ApiKeys), versionsOf(b.API(kmsg.Envelope.Int16())))
	}
	if req.Version < 3 {
		return resp, nil
	}
	img := b.Cluster.Image()
	levels := img.Features()
	for _, f := range b.Features {
		if f.Dormant {
			continue
		}
		if f.Min > 0 || req.Version >= 4 {
			s := kmsg.NewApiVersionsResponseSupportedFeature()
			s.Name, s.MinVersion, s.MaxVersion = f.Name, f.Min, f.Max
			resp.SupportedFeatures = append(resp.SupportedFeatures, s)
		}
		if level := levels[f.Name]; level > 0 {
			s := kmsg.NewApiVersionsResponseFinalizedFeature()
			s.Name, s.MinVersionLevel, s.MaxVersionLevel = f.Name, level, level
			resp.FinalizedFeatures = append(resp.FinalizedFeatures, s)
		}
	}
	resp.FinalizedFeaturesEpoch = img.Revision
	return resp, nil
}

// checkAddressee is the error code for whom the client wants to talk to. The ids are
// those that Metadata gives out.
func (b *Broker) checkAddressee(req *kmsg.ApiVersionsRequest) int16 {
	switch {
	case req.Version < 5 || req.ClusterID == nil && req.NodeID == -1:
		return 0 // it does not know yet
	case req.ClusterID == nil || req.NodeID == -1:
		return kerr.InvalidRequest.Code
	case b.atControllers:
		return 0 // as in Kafka
	case !b.standsFor(*req.ClusterID) || req.NodeID != b.NodeID:
		return kerr.RebootstrapRequired.Code
	}
	return 0
}

// standsFor says whether a cluster is this one, or the source that it takes over from. The source's clients
// should go on without a new bootstrap, in the middle of which Java 4.4 may throw from poll.
func (b *Broker) standsFor(cluster string) bool {
	img := b.Cluster.Image()
	link := img.Link()
	return cluster == b.clusterID(img) || link != nil && link.State != metadata.LinkShadow && cluster == link.Cluster
}

// UnsupportedApiVersions is the response to an ApiVersions request whose version
// this broker does not know.
func UnsupportedApiVersions(b *Broker) kmsg.Response {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	for _, k := range b.apiKeys {
		if k.ApiKey == int16(kmsg.ApiVersions) {
			resp.ApiKeys = append(resp.ApiKeys, k)
		}
	}
	return resp
}

// ControllerVersions handles ApiVersions on the controller listener for clients that have not yet
// authenticated, and before metadata is available. Such clients send the request again later.
func ControllerVersions(version int16) kmsg.Response {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = version
	for _, a := range apis() {
		own := a.Key == int16(kmsg.ApiVersions)
		if own && !a.Serves(version) {
			resp.Version, resp.ErrorCode, resp.ApiKeys = 0, kerr.UnsupportedVersion.Code, nil
		}
		if a.Controllers && !a.Internal && (own || resp.ErrorCode == 0) {
			resp.ApiKeys = append(resp.ApiKeys, versionsOf(&a))
		}
	}
	return resp
}

func versionsOf(a *API) kmsg.ApiVersionsResponseApiKey {
	k := kmsg.NewApiVersionsResponseApiKey()
	k.ApiKey, k.MinVersion, k.MaxVersion = a.Key, a.Min, a.Max
	return k
}

// validSoftwareName checks KIP-511's pattern.
func validSoftwareName(s string) bool {
	if s == "" || !isAlnum(s[0]) || !isAlnum(s[len(s)-1]) {
		return false
	}
	for i := range len(s) {
		if c := s[i]; !isAlnum(c) && c != '-' && c != '.' {
			return false
		}
	}
	return true
}

func isAlnum(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9'
}
