package main

import (
	"time"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

// A consumer may pause for this much longer than a producer.
const (
	// shortBackoff covers a fetch's wait and a new connection.
	shortBackoff = 2 * time.Second
	// longBackoff covers sarama's 2 s after each error, and kafka-go's rebalance when its coordinator moves.
	longBackoff = 9 * time.Second
)

// column is a client of the scoreboard. It has its library's defaults, except for the settings.
type column struct {
	score.Client
	library, command string
	settings         []string
}

var columns = []column{
	producer("java", "", score.ExactlyOnce).timed(),
	producer("java", "-acks1", score.AcksOne, "acks=1"),
	producer("librdkafka", "", score.AtLeastOnce).timed(),
	producer("librdkafka", "-acks1", score.AcksOne, "acks=1"),
	producer("franz-go", "", score.ExactlyOnce),
	producer("franz-go", "-acks1", score.AcksOne, "acks=1"),
	producer("sarama", "-acks1", score.AcksOne),
	producer("sarama", "-all", score.AtLeastOnce, "acks=all"),
	producer("kafka-go", "-acks0", score.Unacknowledged),
	producer("kafka-go", "-acks1", score.AcksOne, "acks=1"),
	consumer("java", "-group", shortBackoff),
	consumer("java", "-848-group", shortBackoff, "group.protocol=consumer"),
	consumer("librdkafka", "-group", shortBackoff),
	consumer("franz-go", "-group", shortBackoff),
	consumer("sarama", "-group", longBackoff),
	consumer("kafka-go", "-group", longBackoff),
	{Client: score.Client{Name: "java-copy", Guarantee: score.ExactlyOnce}, library: "java", command: "copy"},
}

func producer(library, suffix string, guarantee score.Guarantee, settings ...string) column {
	return column{score.Client{Name: library + suffix, Guarantee: guarantee}, library, "produce", settings}
}

func consumer(library, suffix string, backoff time.Duration, settings ...string) column {
	client := score.Client{Name: library + suffix, Guarantee: score.AtLeastOnce, Consumer: true, Timed: true, Backoff: backoff}
	return column{client, library, "consume", settings}
}

func (c column) timed() column {
	c.Timed = true
	return c
}
