package cli

import (
	"context"
	"net/url"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
)

// GroupHistory asks a broker for the recent events of a group. It fails with Apache Kafka.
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
