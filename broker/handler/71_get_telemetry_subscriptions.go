package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/broker/telemetry"
	"github.com/gregor-broker/gregor/protocol"
)

// GetTelemetrySubscriptions (71), version 0 (KIP-714): which metrics a client shall push.
//
//   - A client that has no id yet gets one.
//   - Who asks again before its interval is over gets THROTTLING_QUOTA_EXCEEDED, unless the
//     answer to a push had it ask.
//   - Nobody needs a right to it.
//   - Totals are asked for as they stand, where Kafka asks for what was added since the last
//     push: a push that is lost then loses nothing.
func getTelemetrySubscriptions(b *Broker, r *Request) (kmsg.Response, error) {
	req := r.Body.(*kmsg.GetTelemetrySubscriptionsRequest)
	resp := req.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
	response, err := b.Telemetry.Ask(pusher(r), req.ClientInstanceID)
	if err != nil {
		resp.ErrorCode = protocol.Code(err)
		return resp, nil
	}
	resp.ClientInstanceID, resp.SubscriptionID = response.Instance, response.Subscription
	resp.RequestedMetrics, resp.PushIntervalMillis = response.Metrics, int32(response.Interval.Milliseconds())
	resp.TelemetryMaxBytes = int32(b.Telemetry.MaxBytes())
	for _, c := range telemetry.Codecs {
		resp.AcceptedCompressionTypes = append(resp.AcceptedCompressionTypes, int8(c))
	}
	return resp, nil
}

// pusher is the client as those see it who read its metrics.
func pusher(r *Request) *telemetry.Client {
	return &telemetry.Client{
		ID: r.Header.ClientID, SoftwareName: r.Conn.SoftwareName, SoftwareVersion: r.Conn.SoftwareVersion,
		Address: r.Conn.RemoteHost, Port: r.Conn.Port, Principal: r.Conn.Principal,
		ReadsMetricNames: r.Conn.Traits.readsMetricNames, Connection: r.Conn, OnClose: r.Conn.OnClose,
	}
}

// pushes says that the row is for clients that push metrics.
func (a *API) pushes() bool {
	return a.Key == int16(kmsg.GetTelemetrySubscriptions) || a.Key == int16(kmsg.PushTelemetry)
}

// apiKeysFor are the APIs that a client is told of.
func (b *Broker) apiKeysFor(r *Request) []kmsg.ApiVersionsResponseApiKey {
	if b.Telemetry == nil || b.Telemetry.Offered(pusher(r)) {
		return b.apiKeys
	}
	return b.apiKeysUnpushed
}
