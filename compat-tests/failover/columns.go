package main

import "github.com/gregor-broker/gregor/compat-tests/failover/internal/score"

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
	consumer("java", "-group"),
	consumer("java", "-848-group", "group.protocol=consumer"),
	consumer("librdkafka", "-group"),
	consumer("franz-go", "-group"),
	consumer("sarama", "-group"),
	consumer("kafka-go", "-group"),
	{Client: score.Client{Name: "java-copy", Guarantee: score.ExactlyOnce}, library: "java", command: "copy"},
}

func producer(library, suffix string, guarantee score.Guarantee, settings ...string) column {
	return column{score.Client{Name: library + suffix, Guarantee: guarantee}, library, "produce", settings}
}

func consumer(library, suffix string, settings ...string) column {
	return column{score.Client{Name: library + suffix, Guarantee: score.AtLeastOnce, Consumer: true}, library, "consume", settings}
}

func (c column) timed() column {
	c.Timed = true
	return c
}
