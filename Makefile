# Everyday tasks. The gate is .ci/run; CONTRIBUTING.md describes it.

# How many times the usual number of rounds the long tests run in a soak.
ROUNDS ?= 10
# Which Go benchmarks to run, as a regular expression, and in which packages.
BENCH ?= .
PACKAGES ?= ./...
# Flags for bench/peers; ARGS=-h lists them.
ARGS ?=
# Which systems make dist builds for, such as linux_amd64,darwin_arm64. Empty: all.
TARGETS ?=

.PHONY: build dist test lint bench microbench soak

build:
	CGO_ENABLED=0 go build -buildvcs=true -o narad ./cmd/narad

# Archives, packages and checksums in dist/. Publishes nothing.
dist:
	TARGETS='$(TARGETS)' .ci/goreleaser release --snapshot --clean

test:
	go test $(PACKAGES)

lint:
	@unformatted=$$(gofmt -l .); test -z "$$unformatted" || { echo "not gofmt-clean:"; echo "$$unformatted"; exit 1; }
	go vet ./...
	.ci/staticcheck
	go test ./internal/testing/lint

# Narad beside Redis and JetStream; needs redis-server. Standard output has only the tables.
bench:
	@CGO_ENABLED=0 go build -o bench/peers/bin/ ./cmd/narad
	@CGO_ENABLED=0 go build -C bench/peers -o bin/ . tool
	@bench/peers/bin/peers -narad bench/peers/bin/narad -nats bench/peers/bin/nats-server $(ARGS)

microbench:
	go test -p 1 -timeout 0 -run '^$$' -bench '$(BENCH)' $(PACKAGES)

soak:
	NARAD_LONG_TESTS=$(ROUNDS) go test -count 1 -p 1 -timeout 0 -skip 'FitTheBudget$$' $(PACKAGES)
	NARAD_LONG_TESTS=1 go test -race -count 1 -timeout 0 ./client ./cmd/... ./internal/... ./tests/nodes ./tests/conformance
	.ci/fuzz
