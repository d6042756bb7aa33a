# make build | release | demo | demo-down | unit | test | test-all | bench | lint | vuln | generate

GO      ?= go
LINTER  := github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0
VULN    := golang.org/x/vuln/cmd/govulncheck@v1.1.4
ARCHES  ?= amd64 arm64
TAGS    ?= integration
TIMEOUT ?= 90m
# No path of this machine is in a binary, and the commit is: who builds the same
# commit with the same Go gets the same bytes.
BUILD    = $(GO) build -buildvcs=auto -ldflags "-s -w"
SOURCES := go.mod go.sum $(shell find *.go command config inventory modules playbooks roles runner -type f \
             -not -path '*/testdata/*' -not -name '*_test.go' 2>/dev/null)
LAB     := bin/lab
SUM     := $(GO) run ./integration/cmd/testsum

# The same for all that is built, also for tests, so that nothing is compiled twice.
export CGO_ENABLED := 0
export GOFLAGS     := $(shell $(GO) env GOFLAGS) -trimpath

.PHONY: build release demo demo-down unit test test-all bench lint linter vuln generate docker image

build: bin/pgrun

bin/pgrun: $(SOURCES)
	$(BUILD) -o $@ .

# A controller of another platform looks for pgrun-<os>-<arch> beside itself.
# Beside the binaries: licences, a bill of materials, SHA256SUMS.
release:
	rm -rf dist
	for arch in $(ARCHES); do GOOS=linux GOARCH=$$arch $(BUILD) -o dist/pgrun-linux-$$arch . || exit; done
	$(GO) run ./integration/cmd/release

# Three database hosts and two balancers, from bare systems to a running cluster.
# The hosts' image is built while the programs are compiled.
demo: docker
	@$(MAKE) --no-print-directory -j3 image $(LAB) bin/pgrun
	$(LAB) -hosts db1,db2,db3,lb1,lb2 -inventory playbooks/examples/reference.yml up
	bin/pgrun site.yml -i .lab/inventory.yml
	bin/pgrun status -i .lab/inventory.yml
	bin/pgrun connect -i .lab/inventory.yml

demo-down: $(LAB)
	$(LAB) down
	rm -rf .lab

$(LAB): $(shell find integration/cmd/lab integration/lab integration/image integration/docker -type f)
	$(GO) build -o $@ ./integration/cmd/lab

image:
	$(GO) run ./integration/cmd/image cached trixie

# The quick half: no root, no docker, seconds.
unit:
	$(GO) test ./...

# Everything; in CI a skipped test counts as a failure.
test: bin/pgrun docker
	$(GO) test -json -timeout $(TIMEOUT) -tags $(TAGS) ./... | $(SUM)

# With the failovers that take minutes (the presets safe and wide), all that
# docs/day-two.md says, and more deployments that are killed.
test-all:
	PGRUN_ALL=1 $(MAKE) test TAGS=integration,all TIMEOUT=4h30m

bench: bin/pgrun docker
	$(GO) test -run '^$$' -bench Fleet -benchtime 3x ./command
	$(GO) test -timeout 60m -tags bench -count 1 -v -run TestBench ./integration

lint:
	@if command -v golangci-lint >/dev/null; then golangci-lint run; \
	elif [ -x "$$($(GO) env GOPATH)/bin/golangci-lint" ]; then "$$($(GO) env GOPATH)/bin/golangci-lint" run; \
	else $(GO) run $(LINTER) run; fi

# Whether the linter is here or can be fetched, which takes minutes the first time.
linter:
	@command -v golangci-lint >/dev/null || [ -x "$$($(GO) env GOPATH)/bin/golangci-lint" ] || $(GO) run $(LINTER) version

# Known vulnerabilities in what is built in; it asks vuln.go.dev, or what GOVULNDB names.
vuln:
	@$(GO) run $(VULN) ./... || { echo "vuln: something above has to be fixed; or, where it says that the database cannot be fetched, nothing was checked: GOVULNDB may name a copy of it"; exit 1; }

generate:
	$(GO) generate ./...

docker:
	@integration/docker.sh
