# make build | release | demo | demo-down | demo-aws | demo-aws-down | unit | cover | test | test-all | groups
#    | bench | lint | vuln | generate | picture

GO      ?= go
VULN    := golang.org/x/vuln/cmd/govulncheck@v1.11.0
ARCHES  ?= amd64 arm64
# No path of this machine is in a binary, and the commit is: who builds the same
# commit with the same Go gets the same bytes.
BUILD    = $(GO) build -buildvcs=auto -ldflags "-s -w"
SOURCES := go.mod go.sum $(shell find *.go advice command config internal inventory modules playbooks roles runner -type f \
             -not -path '*/testdata/*' -not -name '*_test.go' 2>/dev/null)
LAB     := bin/lab

# The tools of the gate are built here, so that it never depends on what the machine has.
LINTER_VERSION    := 2.16.0
GOTESTSUM_VERSION := 1.13.0
LINTER            := bin/tools/$(LINTER_VERSION)/golangci-lint
export GOTESTSUM  := bin/tools/$(GOTESTSUM_VERSION)/gotestsum
GOTEST            := integration/gotest.sh

# Tests at once: each lab needs a core.
LABS    ?= 2
# For one test, with the images that it builds. A hang then prints its stacks.
TIMEOUT ?= 1h
RESULTS ?= bin/test

# The same for all that is built, also for tests, so that nothing is compiled twice.
export CGO_ENABLED := 0
export GOFLAGS     := $(shell $(GO) env GOFLAGS) -trimpath

.PHONY: build release demo demo-down unit cover race test test-all bench lint linter vet vuln generate
.PHONY: demo-aws demo-aws-down docker image images cc checks picture groups

build: bin/pgrun

bin/pgrun: $(SOURCES)
	$(BUILD) -o $@ .

# A controller of another platform looks for pgrun-<os>-<arch> beside itself.
# Beside the binaries: .deb packages, archives for macOS, licences, a bill of materials, SHA256SUMS.
MAC_ARCHES ?= $(ARCHES)
DIST       := dist
NFPM       := github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1
release:
	rm -rf "$(DIST)"
	for platform in $(ARCHES:%=linux-%) $(MAC_ARCHES:%=darwin-%); do \
	  GOOS=$${platform%-*} GOARCH=$${platform#*-} $(BUILD) -o "$(DIST)/pgrun-$$platform" . || exit; \
	done
	$(GO) run ./integration/cmd/release -dist "$(DIST)" -nfpm $(NFPM)

# Three database hosts, two balancers and a backup host, from bare systems to a running cluster.
# The hosts' image is built while the programs are compiled.
demo: docker
	@$(MAKE) --no-print-directory -j3 image $(LAB) bin/pgrun
	$(LAB) -hosts db1,db2,db3,lb1,lb2,backup1 -inventory playbooks/examples/reference.yml up
	bin/pgrun site.yml -i .lab/inventory.yml
	bin/pgrun status -i .lab/inventory.yml
	bin/pgrun connect -i .lab/inventory.yml
	bin/pgrun status -i .lab/inventory.yml --output html > .lab/cluster.html
	@echo "Open .lab/cluster.html in a browser."

# The README's picture of the status page, from the cluster of make demo.
picture: bin/pgrun
	@test -e .lab/inventory.yml || $(MAKE) --no-print-directory demo
	bin/pgrun status -i .lab/inventory.yml --output html > .lab/cluster.html
	$(GO) run ./integration/cmd/screenshot -width 1000 -height 850 < .lab/cluster.html > .lab/status.png
	mv .lab/status.png docs/status.png

demo-down: demo-aws-down
	$(LAB) down
	rm -rf .lab

# Seven instances in three regions of the lab's AWS get user data and nothing else; then they meet faults. The scenario
# is a test's, and its cluster stays.
demo-aws: docker bin/pgrun demo-aws-down
	PGRUN_DEMO="$(CURDIR)/.lab/aws" $(GO) test -v -count 1 -timeout 1h -tags integration \
	  -run '^TestTwoRegions$$' ./integration/tests/aws
	@echo "The cluster runs until make demo-aws-down. To look at it:"
	@echo '  env -i $$(cat .lab/aws/env) bin/pgrun status -i .lab/aws/inventory'

demo-aws-down: $(LAB)
	$(LAB) -name demo-aws down
	rm -rf .lab/aws

$(LAB): $(shell find integration/cmd/lab integration/lab integration/image integration/docker \
          integration/internal/machine -type f)
	$(GO) build -o $@ ./integration/cmd/lab

image:
	$(GO) run ./integration/cmd/image cached trixie

images: image
	$(GO) run ./integration/cmd/image installed trixie
	$(GO) run ./integration/cmd/image older trixie
	$(GO) run ./integration/cmd/image instance trixie
	$(GO) run ./integration/cmd/image aws trixie
	$(GO) run ./integration/cmd/image clients trixie
	$(GO) run ./integration/cmd/image former trixie

# The unit tests alone: no root, no docker, and Go's cache makes a second run quick.
unit:
	$(GO) test ./...

# A statement counts whichever package's test runs it, since procedures are mostly tested from their roles.
# PKG limits both the tests and the packages. For the lines: go tool cover -html bin/cover.out
PKG     ?= ./...
COVERED  = $(shell $(GO) list $(PKG) | grep -Ev '/(integration|docs|selfcheck|fake)(/|$$)|test$$')
cover:
	rm -rf bin/cover && mkdir -p bin/cover
	@$(GO) test -timeout 30m -coverpkg "$$(echo $(COVERED) | tr ' ' ,)" $(PKG) \
	  -args -test.gocoverdir="$(CURDIR)/bin/cover" > bin/cover.log || { cat bin/cover.log; exit 1; }
	$(GO) tool covdata textfmt -i bin/cover -o bin/cover.out
	$(GO) tool covdata percent -i bin/cover

race: cc $(GOTESTSUM)
	CGO_ENABLED=1 $(GOTEST) race testname -count 1 -timeout 10m -race ./runner/... ./internal/run/engine/... ./internal/run/wire/... ./internal/run/report/...

# The gate. The images are built beside the checks; the labs have the machine to themselves.
test: docker cc
	@$(MAKE) --no-print-directory -j2 images checks
	@$(MAKE) --no-print-directory test-all GROUP=gate SHARD= AGAIN=1 TIMEOUT=40m

checks: bin/pgrun $(GOTESTSUM)
	@$(MAKE) --no-print-directory -j1 lint
	$(GOTEST) unit testname -count 1 -timeout 10m $$($(GO) list ./... | grep -Ev 'pgrun/(runner|internal/run/(engine|wire|report))')
	@$(MAKE) --no-print-directory race

# The tests of integration/groups.txt from one queue. CONTRIBUTING.md explains the variables.
test-all: $(if $(LIST),,bin/pgrun docker)
	@$(GO) build -buildvcs=false -o bin/queue ./integration/cmd/queue
	@exec bin/queue -labs "$(LABS)" -timeout "$(TIMEOUT)" -results "$(RESULTS)" -shard "$(SHARD)" -since "$(SINCE)" \
	  $(if $(filter-out 0,$(AGAIN)),-again) $(if $(LIST),-list) $(GROUP:%='%')

groups:
	@$(GO) run ./integration/cmd/queue -groups

# Times, on a machine that does nothing else: the table of speeds, then the labs that have a budget or a figure in the
# manual. With GROUP, only those groups and tests.
BENCH_LABS := bench large TestStatusAtScale TestLargeArchive TestMajorUpgradeOfManyTables TestLifecycle
bench: bin/pgrun docker
ifeq ($(GROUP),)
	@# A missed budget must not hide the later figures.
	@status=0; \
	$(GO) test -run '^$$' -bench . -benchtime 3x ./command ./internal/run/report || status=1; \
	$(GO) test -timeout 60m -tags bench -count 1 -v -run TestBench ./integration/tests/bench || status=1; \
	$(MAKE) --no-print-directory bench GROUP="$(BENCH_LABS)" || status=1; \
	exit $$status
else
	@PGRUN_BENCH=1 $(MAKE) --no-print-directory test-all LABS=1 TIMEOUT=3h AGAIN=1 RESULTS=bin/bench
endif

lint: vet linter
	$(LINTER) run
	@git cat-file -e 92be421 || { echo "new lines are found by the history: git fetch --unshallow" >&2; exit 1; }
	@# Past git's limit of files, a renamed file would count as new.
	GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=diff.renameLimit GIT_CONFIG_VALUE_0=0 $(LINTER) run --config .golangci-new.yml

# TestEveryBuildTagIsVetted holds these tags against the files.
vet:
	@wrong=$$(gofmt -l .) && [ -z "$$wrong" ] || { echo "run gofmt -w on: $$wrong" >&2; exit 1; }
	$(GO) vet -tags integration ./...
	$(GO) vet -tags bench ./integration/...

linter: $(LINTER)
	@have=$$($(LINTER) version --short) && [ "$$have" = $(LINTER_VERSION) ] || \
	  { echo "$(LINTER) is not golangci-lint $(LINTER_VERSION) ($$have): remove it, and make builds it" >&2; exit 1; }

bin/tools/%/golangci-lint:
	GOBIN=$(abspath $(@D)) $(GO) install -ldflags "-s -w" github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v$*

bin/tools/%/gotestsum:
	GOBIN=$(abspath $(@D)) $(GO) install gotest.tools/gotestsum@v$*

# Known vulnerabilities in what is built in; it asks vuln.go.dev, or what GOVULNDB names.
vuln:
	@$(GO) run $(VULN) ./... || { echo "vuln: something above has to be fixed; or, where it says that the database cannot be fetched, nothing was checked: GOVULNDB may name a copy of it"; exit 1; }

generate:
	$(GO) generate ./...

docker:
	@integration/docker.sh
	@$(GO) run ./integration/cmd/machine

cc:
	@integration/cc.sh
