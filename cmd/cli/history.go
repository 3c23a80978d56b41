package cli

import (
	"context"
	"net/http"
	"net/url"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
)

// GroupHistory asks a broker for the recent events of a group. It fails with Apache Kafka and with releases before 0.6. COMPAT(0.5)
func (s *Session) GroupHistory(ctx context.Context, props Properties, broker, group string) (history diagnosis.History, _ error) {
	t, err := s.transport(props)
	if err != nil {
		return history, err
	}
	c, err := t.greet(ctx, broker, connectTime)
	if err != nil {
		return history, err
	}
	defer c.Close()
	err = c.get(ctx, diagnosis.HistoryPath+"?group="+url.QueryEscape(group), &history)
	return history, err
}

func (s *Session) transport(props Properties) (*kafkaTransport, error) {
	props, err := s.resolve(props)
	if err == nil {
		props, err = s.withLogin(props)
	}
	if err != nil {
		return nil, err
	}
	return s.newKafkaTransport(props)
}

// get reads a route of this very broker.
func (c *brokerConn) get(ctx context.Context, path string, response any) error {
	if !c.servesCalls {
		return &WebError{Status: http.StatusNotFound}
	}
	return (&Web{base: &url.URL{Scheme: "kafka", Host: c.address}, transport: c}).Do(ctx, http.MethodGet, path, nil, response)
}
