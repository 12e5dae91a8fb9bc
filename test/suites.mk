# The long suites, the linters and the benchmarks. The Makefile includes this file, so run its targets from the repository's root.

include test/released/commits.env

SECONDS_EACH ?= 60
DURATION ?= 20m

##@ Code and simulations

lint: ## gofmt, vet and staticcheck; PART=others takes only the nested modules and platforms that "make check" leaves out
	$(LINTER) $(PART)

lint-python: ## ruff and mypy
	scripts/lint-python

lint-workflows: ## check the GitHub workflows with actionlint
	$(GO) run github.com/rhysd/actionlint/cmd/actionlint@v1.7.12 .github/workflows/*.yml

test-rest: ## run the tests of "make test-all" that "make test" leaves out; CHECKED=1 leaves out those of "make check"
	@$(call TIER,rest)

race: ## run the tests with the race detector (needs a C compiler); PACKAGES selects packages
	CGO_ENABLED=1 $(GO) test -race -vet=off -timeout 20m $(or $(PACKAGES),./...)

test-long: ## run the tests with ten times as many random inputs; PACKAGES selects packages, and TESTS tests
	GREGOR_TEST_ROUNDS=10 $(GO) test -vet=off -timeout 30m $(or $(PACKAGES),./...) $(SELECTED)

fuzz: ## run every fuzz target for SECONDS_EACH seconds (60) or with INPUTS inputs, or all within MINUTES
	scripts/fuzz $(SECONDS_EACH)

simulate-search: ## simulate clusters with fresh seeds for DURATION (20m); BALANCE=1 takes those of simulate-balance
	$(GO) run ./test/simulation/simulate -search $(DURATION) -twice 10 $(if $(BALANCE),-balance)

simulate-balance: ## simulate N (1000) clusters that place their replicas while nodes come and go
	$(GO) run ./test/simulation/simulate -balance -twice 10 -from $(or $(SEED),1) -n $(N)

simulate-mutants: ## check that the simulation finds planted bugs
	$(GO) run ./test/simulation/simulate -mutants

##@ The console

console-check: $(WEB)/node_modules ## lint the front end, and fail if its build differs from what is committed
	cd $(WEB) && npm run --silent lint && npm run --silent build
	@! git status --porcelain internal/service/console/assets | grep . || \
		{ echo "the built console is out of date: commit these files" >&2; exit 1; }

console-test: $(WEB)/node_modules console ## drive the console with Chromium against a real cluster; TESTS=jobs selects tests
	$(MAKE) build
	cd $(WEB) && npx playwright test $(TESTS)

##@ Clients, connectors and the manual

compat: build ## test with other Kafka clients; CASES=name,… selects cases, QUICK=1 runs only the quick ones
	test/compat/run

differential: build ## compare responses with Apache Kafka's for DURATION (30m); SEED=n repeats a run, SUITES=name,… or APIS=name,… select parts
	test/compat/differential/run -duration $(if $(filter file,$(origin DURATION)),30m,$(DURATION)) -seed $(or $(SEED),0) -apis "$(APIS)" -suites "$(SUITES)"

compat-streams: build ## compare streams with Java Kafka Streams on random topologies, on Gregor and Kafka; SEED=n, QUICK=1
	test/compat/streams/run

compat-sql: ## compare the results of N (1000) generated SQL queries with DuckDB's; SEED (1) chooses them; with SEQUENCES=1, each has OVER or UNNEST
	SYSTEMS=engines test/integration -timeout 60m -v ./test/compat/sql -queries $(N) -seed $(or $(SEED),1) $(if $(SEQUENCES),-sequences)

compat-postgres: build ## run PostgreSQL's clients against its port, and compare the answers to N (1000) generated queries with PostgreSQL's; SEED (1) chooses them
	SYSTEMS=pgclients test/integration ./test/compat/postgres
	SYSTEMS=postgres test/integration -timeout 30m -v ./internal/sql/pgwire -queries $(N) -seed $(or $(SEED),1)

compat-nexmark: build ## compare the results of Nexmark's queries, one-off and continuous, with DuckDB's; SEED (1) chooses the events
	SYSTEMS=engines test/integration -timeout 30m ./test/compat/nexmark $(SELECTED) -seed $(or $(SEED),1)

compat-flink: build ## compare whole scripts, functions, windows, joins, 200 generated patterns and COMBINATIONS (300) tables of messy records with Flink SQL's; SEED (1) chooses the inputs
	SYSTEMS=flink,postgres test/integration -timeout 40m -v ./test/compat/flink $(SELECTED) -seed $(or $(SEED),1) -combinations $(or $(COMBINATIONS),300)

integration: build ## test connectors against the real systems, such as PostgreSQL; PACKAGES selects packages
	test/integration $(PACKAGES) $(if $(PACKAGES),$(SELECTED))

bento-test: ## test the Bento plugin, built with only its basic components
	$(GO) test -C connect/bento -mod=mod -vet=off .
	$(GO) build -C connect/bento -mod=mod -overlay testdata/overlay.json -o ../../bin/bento-test/ ./cmd/gregor-connector-bento
	$(GO) test -count=1 -vet=off -tags integration,bento ./internal/connect/plugin -run TestBento -plugins ../../../bin/bento-test

guides: build ## run the commands of the README and of the guides in docs as they are printed; needs root, kcat, curl and jq
	SYSTEMS=postgres,s3,kafka,python,iceberg,pgclients test/integration -timeout 10m ./test/e2e/guides $(SELECTED)

old-programs: ## run the examples and the guides of the last release with this commit; PART=examples or guides selects one; needs what "make guides" needs
	test/released/programs $(or $(PART),examples guides)

record-streams: ## record the expected results of the streams tests with Java Kafka Streams
	test/compat/recorder/run

record-connect: ## record the expected results of the converters and transformations with Java's Kafka Connect
	test/compat/recorder/connect/run

##@ Operations, with real processes

operations: build skewed ## run operators' bad days with real processes; needs root, to mount small file systems
	SYSTEMS=s3,azure,kafka,clients,helm,iceberg test/integration -timeout 30m ./test/e2e/operations $(SELECTED)

filesystems: build ## fill ext4, XFS and btrfs and cut their power, RUNS (2) times each, and try unsupported file systems; needs root
	SYSTEMS=filesystems test/integration -timeout 60m ./test/fault/filesystems $(SELECTED) -runs $(or $(RUNS),2) -seed $(or $(SEED),1)

life: build ## take data through combinations of features, with real processes and an S3 server; TESTS=name selects tests
	SYSTEMS=s3,postgres test/integration -timeout 30m ./test/e2e/lifecycle $(SELECTED)

upgrade: upgrade-nodes upgrade-stopped upgrade-features upgrade-connectors upgrade-together upgrade-queries upgrade-access ## the following seven

# PREVIOUS is the release from which a running cluster upgrades.
PREVIOUS = $(release_0_9)
OLD_GREGOR = $(CURDIR)/$$(scripts/build-commit $(1))
OLD_PROGRAM = $(CURDIR)/$$(scripts/build-commit $(1) test/e2e/upgrade/testdata/$(2))

upgrade-nodes: build ## upgrade a running cluster from the previous release to this commit and go back, under load; FROM=commit selects another
	$(GO) run ./test/e2e/upgrade -from "$(call OLD_GREGOR,$(or $(FROM),$(PREVIOUS)))"

upgrade-stopped: build ## upgrade stopped clusters of 0.4 and 0.8, and see that their running nodes are refused
	$(GO) test -count=1 -vet=off -tags integration -v ./test/e2e/upgrade -run '$(or $(TESTS),TestStoppedCluster)' \
		-release-0.4 "$(call OLD_GREGOR,$(release_0_4))" -release-0.8 "$(call OLD_GREGOR,$(release_0_8))"

upgrade-features: build ## upgrade a stream application, and a cluster with a tiered topic in its trash
	$(GO) test -count=1 -vet=off -tags integration -v ./test/e2e/upgrade -run '$(or $(TESTS),TestStreamApplication|TestTieredTopic)' \
		-previous "$(call OLD_GREGOR,$(PREVIOUS))" -previous-app "$(call OLD_PROGRAM,$(PREVIOUS),payments)"

upgrade-connectors: build ## move connectors' tasks from the previous release to this commit and back, and from stopped clusters of 0.6 and 0.7
	SYSTEMS=postgres,mysql,mongodb,iceberg test/integration -v -timeout 20m -tags integration,connectors ./test/e2e/upgrade -run TestTasksMove \
		-previous "$(call OLD_GREGOR,$(PREVIOUS))" \
		-release-0.6 "$(call OLD_GREGOR,$(release_0_6))" -release-0.7 "$(call OLD_GREGOR,$(release_0_7))"

upgrade-together: build ## upgrade connectors, streams, queries, a link, tiering and the backup from the previous release, then fail over
	SYSTEMS=postgres,iceberg test/integration -v -timeout 30m -tags integration,connectors ./test/e2e/upgrade -run TestFeaturesRunTogether \
		-previous "$(call OLD_GREGOR,$(PREVIOUS))" -previous-checkout "$(call OLD_PROGRAM,$(PREVIOUS),checkout)"

# The first release of each plan version, as COMMIT=VERSION.
PLAN_VERSIONS = $(filter $(FROM)%,$(release_0_8)=1 $(release_0_9)=2)
upgrade-queries: build ## let 0.8 and 0.9 store many queries, and continue them on this commit; FROM=commit selects a release
	@[ -n "$(PLAN_VERSIONS)" ] || echo "FROM=$(FROM) has no plan version of its own, so nothing runs"
	for pair in $(PLAN_VERSIONS); do \
		$(GO) test -count=1 -vet=off -v -timeout 20m -tags integration,queries ./test/e2e/upgrade -run TestStoredQueries \
		-stored-by "$(CURDIR)/$$(scripts/build-commit $${pair%=*})" -plan-version $${pair#*=} || exit; done

upgrade-access: build ## upgrade a secure cluster from 0.9 under a reader, wildcards, a standby's link and MirrorMaker 2
	SYSTEMS=links test/integration -v -timeout 20m -tags integration,links ./test/e2e/upgrade -run TestUpgradeKeepsClientsWithWildcards \
		-wide-wildcards "$(CURDIR)/$$(scripts/build-commit $(release_0_9))"

streams-model: ## compare windows and joins of package streams with a batch model, on N (2000) simulated seeds from SEED
	$(GO) test -count=1 -vet=off -timeout 2h ./streams -run TestResultsAreThoseOfABatchJob -batch-seed $(or $(SEED),1) \
		-batch-seeds $(if $(filter file undefined,$(origin N)),2000,$(N))

streams-deploys: build ## deploy versions of a streams application by both of Kubernetes' strategies, starting from the previous release
	$(GO) test -count=1 -vet=off -v -parallel 4 -tags integration,deploys ./test/e2e/upgrade -run '$(or $(TESTS),TestDeploys)' \
		-previous-counts "$(call OLD_PROGRAM,$(PREVIOUS),counts)"

streams-changelogs: ## trim changelogs on Gregor and Kafka, and hand them to 0.7 and to Java and back
	SYSTEMS=kafka,java test/integration -v -tags integration,changelogs ./streams/internal/apitest \
		-released-expiring "$(CURDIR)/$$(scripts/build-commit $(release_0_7) streams/testdata/expiring)"

platform: build ## upgrade and shrink the chart's pods under load, and reach them through HAProxy; needs root and kcat
	SYSTEMS=kafka,helm test/integration -tags integration,platform ./test/e2e/operations \
		-run 'TestChartUpgrade|TestSixPods|TestClientsBehind' -without-zones "$(call OLD_GREGOR,$(PREVIOUS))"

distance: build ## move 30 MB over a line of 1 MB/s and 100 ms with commands, a mirror, a sink and a stream application
	$(GO) test -count=1 -vet=off -tags integration -parallel 10 -v ./test/fault/slownetwork

crowd: build ## take three nodes through a crowd of clients, a leak and a restart, and send 150 MiB of metadata; CROWD=10 is a tenth
	$(GO) test -count=1 -vet=off -timeout 30m -tags integration,crowd -v ./test/e2e/operations -run '$(or $(TESTS),TestCrowd|TestLargeMetadata)' \
		-percent $(or $(CROWD),100)

hung-disks: build ## measure how long a hung disk pauses producers; fails at 15 s, and needs root and strace
	SYSTEMS=clients test/integration -tags integration,pauses -v ./test/e2e/operations -run TestHungDisk

unequal: build ## keep far and slow nodes in sync under load for DURATION (2m), then restart them; needs root, curl and strace
	SYSTEMS=kafka,clients test/integration -timeout 30m -parallel 3 -v ./test/fault/slownodes $(SELECTED) \
		-duration $(if $(filter file,$(origin DURATION)),2m,$(DURATION))

handovers: build ## stop nodes and elect leaders under producers with acks=1, in ROUNDS (10) rolling restarts; TESTS=name selects
	$(GO) test -count=1 -vet=off -v -timeout 20m -tags integration,handovers ./test/e2e/upgrade -run '$(or $(TESTS),TestHandover)' \
		-rounds $(or $(ROUNDS),10)

trash-clients: build ## delete a topic and restore it with --replace REPLACEMENTS times (20), under Java and librdkafka clients
	SYSTEMS=clients test/integration -tags integration,slips -timeout 60m -v ./test/e2e/operations -run TestReplaceUnderClients \
		-replacements $(or $(REPLACEMENTS),20)

soak: build ## check that the live heap, memory, goroutines and open files level off under a steady load of DURATION (1h); GROWTH=15 is the percentage allowed
	SYSTEMS=s3 test/integration -timeout 0 -v ./test/fault/soak -duration $(if $(filter file,$(origin DURATION)),1h,$(DURATION)) -growth $(or $(GROWTH),15)

skewed: ## build bin/skewed/gregor, whose clock tests can shift (Linux on amd64)
	$(GO) build $(FLAGS) -o bin/skewed/gregor ./test/harness/shiftedclock

##@ Faults under load

chaos: build ## test a real cluster with fault injection for DURATION (20m); SEED=n chooses the faults, CHAOS_FLAGS=-pods runs the Helm chart
	$(if $(findstring -pods,$(CHAOS_FLAGS)),SYSTEMS=helm INSTALL_ONLY=1 test/integration)
	$(GO) build -o bin/chaos ./test/fault/chaos
	bin/chaos -duration $(DURATION) -seed $(or $(SEED),0) $(CHAOS_FLAGS)

abuse: build ## attack a node that has limited memory; ATTACKS=name,… selects attacks, MEMORY=1024 gives the crowds' node 1 GiB
	$(GO) build -o bin/abuse ./test/fault/abuse
	bin/abuse -attacks '$(ATTACKS)' $(if $(MEMORY),-crowd-memory $(MEMORY)) $(ABUSE_FLAGS)

streams-kills: build ## kill, pause and cut off instances of a streams application for DURATION (10m), as root; SEED=n, AT_LEAST_ONCE=1, CLASSIC=1
	test/fault/chaos/streams/run $(if $(AT_LEAST_ONCE),-at-least-once) $(if $(CLASSIC),-classic) -duration $(if $(filter file,$(origin DURATION)),10m,$(DURATION)) -seed $(or $(SEED),0)

connect-kills: build ## kill nodes, their connector processes and a database while connectors copy tables for DURATION (20m); SEED=n repeats a run
	SYSTEMS=postgres test/integration -timeout 3h -v ./test/fault/chaos/connect -skip LittleMemory -duration $(DURATION) -seed $(or $(SEED),0)

connect-repair: build ## in 1 GiB, as root: kill a node while it repairs a table of N (500000) rows, and compare its memory with that for a tenth
	SYSTEMS=postgres test/integration -timeout 2h -v ./test/fault/chaos/connect -run LittleMemory \
		-repair-rows $(if $(filter file undefined,$(origin N)),500000,$(N))

sql-kills: build ## kill, freeze, add and restart nodes under continuous queries for DURATION (10m); SEED=n repeats a run
	$(GO) test -count=1 -vet=off -tags integration -timeout 3h -v ./test/fault/chaos/queries -run TestEachResultIsWrittenOnce \
		-duration $(if $(filter file,$(origin DURATION)),10m,$(DURATION)) -seed $(or $(SEED),0)

sql-crowd: build ## in 1 GiB, as root: run twenty continuous queries, and ten views in 512 MiB, on N (200000) records, count 25 N distinct values, update a view of 50 N rows, fill a frame with 5 N, and watch the state of a window and of 50 N ids that expire
	$(GO) test -count=1 -vet=off -tags integration -timeout 1h -v ./test/fault/chaos/queries -run '$(or $(TESTS),LittleMemory|LevelsOff|OfALargeView)' \
		-backlog $(if $(filter file undefined,$(origin N)),200000,$(N))

sql-large-rebuild: build ## in three nodes of 1 GiB, as root: change a view of 10 N (200000) rows of PostgreSQL, under writes and a kill
	$(GO) test -count=1 -vet=off -tags integration -timeout 1h -v ./test/fault/chaos/queries -run TestLargeViewChangesWhileItServes \
		-backlog $(if $(filter file undefined,$(origin N)),200000,$(N))

sql-views: build ## keep ten views of PostgreSQL and their JDBC and Iceberg copies through kills for DURATION (10m); SEED=n repeats the choices
	SYSTEMS=postgres,iceberg test/integration -timeout 3h -v ./test/fault/chaos/queries -run 'TestViewsEqualPostgreSQL|TestPlainViews' \
		-duration $(if $(filter file,$(origin DURATION)),10m,$(DURATION)) -seed $(or $(SEED),0)

sql-model: ## compare N (500) generated continuous queries from SEED with their one-off results; with REVISING=1, each has a regular join, a rank or a group of changing rows; with SEQUENCES=1, OVER, a deduplication, a pattern or UNNEST
	$(GO) test -count=1 -vet=off -timeout 2h -parallel 6 ./internal/sql/connector -run TestResultsAreThoseOfOneOffQueries \
		-queries $(if $(filter file undefined,$(origin N)),500,$(N)) -seed $(or $(SEED),1) $(if $(REVISING),-revising) $(if $(SEQUENCES),-sequences) $(if $(UNORDERED),-unordered)

sql-law: ## compare N (300) generated queries without declarations from SEED with their one-off results, through late rows and outages; WITHOUT=parking or corrections must fail
	$(GO) test -count=1 -vet=off -timeout 2h -parallel 6 ./internal/sql/connector -run TestUndeclaredQueriesEqualTheirSelects \
		-undeclared $(if $(filter file undefined,$(origin N)),300,$(N)) -seed $(or $(SEED),1) -without '$(WITHOUT)'

sql-rebuilds: ## let N (100) generated pairs of queries from SEED replace each other, under live input and with kills in each phase
	$(GO) test -count=1 -vet=off -timeout 2h -parallel 6 ./internal/sql/connector -run TestQueriesReplaceEachOther \
		-pairs $(if $(filter file undefined,$(origin N)),100,$(N)) -seed $(or $(SEED),1)

sql-pipelines: ## compare N (300) generated chains of queries from SEED with one-off results, through pauses, failures and wrong clocks
	$(GO) test -count=1 -vet=off -timeout 2h -parallel 16 ./internal/sql/connector -run TestPipelinesLoseNothingInSilence \
		-pipelines $(if $(filter file undefined,$(origin N)),300,$(N)) -seed $(or $(SEED),1)

sql-schemas: ## compare how SQL and the libraries of Avro and Protobuf read N (300) generated chains of schemas each, from SEED
	SYSTEMS=avro test/integration -timeout 1h -v ./internal/sql/connector -run IsReadAsItsLibraryDoes \
		-chains $(if $(filter file undefined,$(origin N)),300,$(N)) -chain-seed $(or $(SEED),1)

iceberg-kills: build ## kill a node that upserts databases into Iceberg for DURATION (20m) while Spark compacts; SEED=n, TESTS=name
	SYSTEMS=postgres,mariadb,s3,iceberg,spark test/integration -timeout 3h -v ./test/fault/chaos/lake $(SELECTED) \
		-duration $(DURATION) -seed $(or $(SEED),0)

bucket-kills: build ## kill nodes and cut off their bucket for DURATION (20m), then delete all disks and restore the cluster
	SYSTEMS=s3,azure,kafka test/integration -timeout 3h -v ./test/e2e/operations -run TestAllDisksAreLost -faults $(DURATION)

link-kills: build ## move from Apache Kafka with a link while nodes on both sides are killed for DURATION (2m), and from Kafka 2.8
	SYSTEMS=links test/integration -tags integration,links -timeout 3h -v ./test/e2e/operations -run '$(or $(TESTS),TestLink)' -faults $(if $(filter file,$(origin DURATION)),2m,$(DURATION))

trash-kills: build ## undo deletions, trims and a wrong retention under load, with a dead node and with kills; TESTS=kill-all selects one
	SYSTEMS=s3,kafka test/integration -tags integration,slips -timeout 20m ./test/e2e/operations -run 'TestSlip/$(TESTS)'

event-kills: build ## race conditional appends of four clients while nodes are killed for DURATION (20m), and check each key's history
	SYSTEMS=clients test/integration -timeout 3h -v ./test/e2e/operations -run TestWritersRaceOnAccounts -faults $(DURATION)

##@ Benchmarks

bench: build ## compare with Apache Kafka on this machine; WORKLOADS=headline selects the main workloads, CLUSTER=3 compares clusters of 3 nodes
	test/bench/run

bench-chart: ## write the chart and the tables of docs/performance.md; REPORTS="a.json b.json" names reports of make bench or bench-sql
	$(GO) run ./test/bench/compare -chart docs/images/performance.svg -page docs/performance.md $(REPORTS)

bench-serial: build ## estimate from profiles how many cores a node can use; takes a minute; BENCH_FLAGS="-loads small,15k" selects loads
	$(GO) build -o bin/bench/ ./test/bench/serial ./test/bench/wire
	bin/bench/serial $(BENCH_FLAGS)

bench-streams: build ## benchmark streams against Java Kafka Streams; BENCH_FLAGS="-loads join,restore" selects loads
	test/bench/streams/run $(BENCH_FLAGS)

bench-scale-out: ## measure how long records wait while a stream application gains an instance; BENCH_FLAGS="-standbys 1"
	$(GO) test -count=1 -vet=off -parallel 4 -tags integration -v ./test/bench/scaleout $(BENCH_FLAGS)

bench-connect: build ## benchmark connectors and the schema registry; BENCH_FLAGS="-loads cdc,jdbc -scale 0.2" selects and scales loads
	SYSTEMS=postgres,s3,java,iceberg,iceberg-sink,engines test/integration -timeout 30m -v ./test/bench/connect $(BENCH_FLAGS)

bench-sql: build ## compare SQL with DuckDB, Flink and PostgreSQL; needs kcat; BENCH_FLAGS="-loads count,q15 -scale 0.2" selects and scales loads
	SYSTEMS=engines,flink,postgres test/integration -timeout 60m -v ./test/bench/sql $(BENCH_FLAGS)

bench-costs: build ## time everyday work beside baselines; needs kcat; FROM=COMMIT adds an earlier version; BENCH_FLAGS="-rows 'lookup-*'" selects rows
	SYSTEMS=engines test/integration -timeout 90m -v ./test/bench/costs $(if $(FROM),-earlier "$$PWD/$$(scripts/build-commit $(FROM))") $(BENCH_FLAGS)

bench-views: build ## measure the time from a commit in PostgreSQL to a view's topic; BENCH_FLAGS="-nodes 3 -commits 50"
	SYSTEMS=postgres test/integration -timeout 30m -v ./test/fault/chaos/queries -run TestLatencyOfAView -commits 200 $(BENCH_FLAGS)

bench-console: build ## measure the console's search and pages; BENCH_FLAGS="-loads search -scale 0.2" selects and scales loads
	$(GO) test -count=1 -vet=off -timeout 30m -tags integration -v ./test/bench/console $(BENCH_FLAGS)

bench-browser: $(WEB)/node_modules ## measure how fast Chromium shows the console's pages; takes five minutes
	$(MAKE) bench-console BENCH_FLAGS="-loads browser,flow $(BENCH_FLAGS)"

bench-quotas: build ## check that client quotas hold within 5%; takes two minutes
	$(GO) test -count=1 -vet=off -tags integration -v ./test/bench/quotas $(BENCH_FLAGS)

bench-timed: build ## measure how late 1 million delayed records are delivered; takes 90 seconds
	$(GO) test -count=1 -vet=off -tags integration -v ./test/bench/timed $(BENCH_FLAGS)

bench-bucket: build ## measure tiered storage and the backup; needs 25 GB of disk; BENCH_FLAGS="-run /read" selects a part
	SYSTEMS=s3 test/integration -timeout 90m -v ./test/bench/bucket $(BENCH_FLAGS)

bench-links: build ## compare a link with MirrorMaker 2, and measure idle partitions and a distant source; takes about seven minutes
	SYSTEMS=links test/integration -timeout 15m -v ./test/bench/links $(BENCH_FLAGS)

bench-events: build ## compare conditional appends and reads of a key with PostgreSQL and NATS JetStream; takes BENCH_FLAGS
	test/bench/events/run $(BENCH_FLAGS)
