GO  ?= go
OUT ?= latest.md

.PHONY: bench bucket quick test

## bench: the whole run, about half an hour on two CPUs
bench:
	$(GO) run . -out $(OUT) $(BENCHFLAGS)

## bucket: backup and tiered storage, about ten minutes
bucket:
	$(GO) run . -only 25 -no-kafka -out $(OUT) $(BENCHFLAGS)

## quick: some minutes, only to see whether something broke
quick:
	$(GO) run . -quick $(BENCHFLAGS)

## test: the benchmark's own tests; it is made of Linux's system calls
test:
ifeq ($(shell $(GO) env GOOS),linux)
	$(GO) test -vet=off ./...
endif
