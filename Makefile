# "make help" lists the targets. This file has those for everyday work and for releases, and test/suites.mk has all others.

GO      ?= go
LINTER  ?= scripts/lint
RELEASE := $(shell sed -n 's/^appVersion: //p' packaging/helm/gregor/Chart.yaml)
VERSION ?= $(shell git describe --tags --match 'v$(RELEASE)*' --always --dirty 2>/dev/null || echo unknown)
FLAGS   := -ldflags "-s -w -X github.com/gregorhq/gregor/internal/app/cli.version=$(VERSION)"
N       ?= 1000

export CGO_ENABLED = 0
# With the same flags, building, vetting and testing compile each dependency only once. The linker would drop the
# debugger's tables anyway, and they cost a tenth of the compiler's time. Collecting its garbage less often saves another sixth.
export GOFLAGS := $(shell $(GO) env GOFLAGS) -trimpath -gcflags=all=-dwarf=false '-toolexec=env GOGC=400 GOMEMLIMIT=2GiB'

# Each of these tests compares a generated file with the code, and rewrites it if it gets -update.
GENERATING := ./internal/app/cli ./internal/broker/api ./internal/app/builtin ./internal/protocol/config \
	./internal/service/console ./test/released
GENERATORS := TestManualListsAllCommands|Test(Keys|Permissions|TaggedCommands)AreDocumented|TestProtocolIsDocumented
GENERATORS := $(GENERATORS)|Test(OptionsReference|OpenAPI)IsCurrent|TestFrontEndKnowsTheTypes|TestGoAPIKeepsReleasedEntries
GENERATORS := $(GENERATORS)|Test(Commands|Configs|HTTPAPIs|JSONFieldsOfCommands|Metrics)AreKept
MANUAL_CHECKS := TestManualNamesOnlyExistingCommandsAndFlags

# SELECTED passes on the patterns TESTS and SKIP.
SELECTED = $(if $(TESTS),-run '$(TESTS)') $(if $(SKIP),-skip '$(SKIP)')

.DEFAULT_GOAL := help
RULE_FILES := Makefile test/suites.mk
.PHONY: $(shell sed -nE 's/^([a-z-]+):.*/\1/p' $(RULE_FILES))

# The built front end is committed, so only the console's targets need Node.js.
WEB := internal/service/console/web
$(WEB)/node_modules: $(WEB)/package-lock.json
	cd $(WEB) && npm ci --no-audit --no-fund --loglevel=error && touch node_modules

help:
	@sed -nE 's/^##@ (.*)/~\1/p; s/^([a-z-]+):.*## /  \1^/p' $(RULE_FILES) | tr '~^' '\n\t' | expand -t 24

##@ Start here

build: ## build bin/gregor, a static binary
	$(GO) build $(FLAGS) -o bin/gregor ./cmd/gregor

run: build ## start a node that keeps its data in ./data
	./bin/gregor start --data-dir data

# With CHECKED=1, a tier leaves out the tests of "make check".
TIER = GO=$(GO) $(if $(CHECKED),EXCEPT=./test/arch) scripts/test $(1) $(if $(CHECKED),-skip '$(GENERATORS)|$(MANUAL_CHECKS)')
test: ## test the core, a few simulated clusters, and each part of the product from end to end
	@$(call TIER,core)

test-all: ## run all tests that need only Go
	@$(call TIER,all)

check: ## check formatting, lint, the architecture's rules, the manual's links and the generated files
	$(LINTER) main
	$(GO) test -vet=off ./test/arch
	$(GO) test -vet=off $(GENERATING) -run '$(GENERATORS)|$(MANUAL_CHECKS)'

generate: ## rewrite the generated pages, and add new names to the lists in test/released
	$(GO) test -count=1 -vet=off $(GENERATING) -run '$(GENERATORS)' -update

simulate: ## simulate N (1000) clusters with fault injection, starting with SEED (1)
	$(GO) run ./test/simulation/simulate -from $(or $(SEED),1) -n $(N)

console: $(WEB)/node_modules ## build the console's front end into internal/service/console/assets (needs Node.js 26)
	$(GO) test -vet=off ./internal/service/console -run TestFrontEndKnowsTheTypes -update
	cd $(WEB) && npm run --silent build

console-dev: $(WEB)/node_modules ## serve the front end from its sources, for the node at GREGOR_HTTP (http://127.0.0.1:9464)
	cd $(WEB) && npm run dev

clean: ## remove bin and dist
	rm -rf bin dist

##@ Releases

# -mod=mod updates the plugin's go.mod when Gregor needs newer versions of libraries that both use.
bento: ## build bin/gregor-connector-bento, the Bento plugin; the first build can take half an hour
	cd connect/bento && $(GO) build -mod=mod $(FLAGS) -o ../../bin/gregor-connector-bento ./cmd/gregor-connector-bento

TARGETS = linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
cross: ## build for Linux and macOS, amd64 and arm64, into dist/; TARGETS=OS/ARCHITECTURE selects one
	@for target in $(TARGETS); do \
		echo $$target; \
		GOOS=$${target%/*} GOARCH=$${target#*/} $(GO) build $(FLAGS) -o dist/gregor-$${target%/*}-$${target#*/} ./cmd/gregor || exit 1; \
	done

smoke-arm64: ## run the smoke tests with the binary for Linux on arm64; needs qemu-user-static and Linux 6.7
	$(MAKE) cross TARGETS=linux/arm64
	GO=$(GO) test/e2e/smoke/emulate dist/gregor-linux-arm64 $(SELECTED)

# The packager is a module of its own. It needs bin/gregor for the man pages and the completions.
packages: build cross ## build packages, archives, images and a Helm chart into dist/packages; TARGETS as for cross
	$(GO) run -C packaging/release . -root ../.. -version $(VERSION) -source-version $(RELEASE) \
		-time $(or $(SOURCE_DATE_EPOCH),$(shell git log -1 --format=%ct)) $(TARGETS)

packages-check: ## install and start the packages for this machine in scratch roots; CHECKS=name,… selects checks
	$(MAKE) packages TARGETS=linux/$(shell $(GO) env GOARCH)
	$(GO) test -C packaging/release ./...
	test/e2e/packages/run

testcontainers-check: ## start the image with the Kafka modules of Testcontainers; MODULES=go,java,node,python selects some
	$(MAKE) packages TARGETS=linux/$(shell $(GO) env GOARCH)
	test/e2e/packages/testcontainers/run

include test/suites.mk
