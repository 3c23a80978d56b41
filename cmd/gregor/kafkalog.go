package main

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/internal/text"
)

// kafkaLayout writes lines as the log4j configuration of Kafka's brokers does:
//
//	[2026-01-31 12:00:00,123] INFO message key=value (gregor)
func kafkaLayout(out io.Writer) io.Writer {
	return zerolog.ConsoleWriter{
		Out: out, NoColor: true, TimeFormat: "[2006-01-02 15:04:05,000]",
		FormatPrepare: escapeMessage,
		FormatLevel:   func(level any) string { return strings.ToUpper(fmt.Sprint(level)) },
		FormatExtra:   func(_ map[string]any, line *bytes.Buffer) error { _, err := line.WriteString(" (gregor)"); return err },
	}
}

// escapeMessage keeps an event on one line. zerolog quotes the other fields by itself.
func escapeMessage(event map[string]any) error {
	if message, ok := event[zerolog.MessageFieldName].(string); ok {
		event[zerolog.MessageFieldName] = text.OneLine(message)
	}
	return nil
}

// sayReadyAsKafka logs what start scripts, health checks and test libraries wait for. They
// know a broker that is ready by one of these lines.
func sayReadyAsKafka(log zerolog.Logger, id int32) {
	log.Info().Msgf("[BrokerLifecycleManager id=%d] The broker has been unfenced. Transitioning from RECOVERY to RUNNING.", id)
	log.Info().Msgf("[KafkaServer id=%d] started", id)
	log.Info().Msgf("[KafkaRaftServer nodeId=%d] Kafka Server started", id)
}
