# Real clients against gregor and against Apache Kafka; see README.md.

GO     ?= go
GREGOR ?=
BROKER ?= both
export GREGOR_BIN := $(GREGOR)
# Clusters of processes, most tests of the test programs, and sarama are left to `make test-full`.
TESTS := $(if $(GREGOR_TEST_FULL),./...,-tags nosarama . ./failover/internal/score ./failover/internal/matrix/judge)

.PHONY: test compat suites

## test: franz-go against gregor; needs nothing but Go
test:
	$(GO) test -vet=off -parallel 3 -count=1 -timeout 20m $(TESTS)

## compat: every client and tool against both brokers
compat:
	$(GO) test -count=1 -timeout 180m -parallel 12 -broker $(BROKER) -clients all
	$(GO) test ./cluster -count=1 -timeout 90m -long -broker $(BROKER) -clients all
	$(GO) run ./twin -seed 1

## suites: other projects' own tests against a gregor of its own
suites:
	$(GO) run ./suites
