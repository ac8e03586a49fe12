# Two commands are enough: `make demo` and `make test`. `make help` lists the others.

# A flag, not a setting in Package.swift, which dependent programs would inherit. SwiftPM doesn't
# apply it to the packages that it fetches.
STRICT := -Xswiftc -warnings-as-errors

# The release build, which benchmarks, tools and `test-release` share.
CONFIG := -c release -Xswiftc -enable-testing $(STRICT)
BIN := .build/release

# For `kraft-node --version`.
export KRAFT_COMMIT := $(or $(shell git describe --always --dirty 2>/dev/null),unknown)

# The quick build, which `demo` and `test` share (decision 65). It optimizes nothing, parses each
# module once, and leaves out the compiler's checks of itself.
UNOPTIMIZED := $(CONFIG) \
	$(addprefix -Xswiftc ,-Onone -no-emit-module-separately-wmo -Xfrontend -disable-llvm-verify)
QUICK_BUILD := scripts/build $(UNOPTIMIZED) --scratch-path .build/quick
QUICK_BIN := .build/quick/release

BUILD_ARGS ?=
DEMO_ARGS ?=
BENCH_ARGS ?=
MINUTES ?= 10
MUTANTS ?=
FUZZ_FROM ?= $(shell date +%s)000
SEED ?=
EXPLORE ?=
FROM ?= 1
COUNT ?=
OPERATIONS ?= 100000
SECONDS_OF_CHAOS ?= 900
CHAOS_ARGS ?=
UPGRADE_FROM ?= 8e439e51
EARLIER = .build/upgrade/$$(git rev-parse '$(UPGRADE_FROM)^{commit}')
PHASES ?= grow upgrade disks shrink evict restart restore secure
ONLY ?=
# As it was typed, for the shell: names of tests have apostrophes, and patterns have dollar signs.
PATTERN := '$(subst ','\'',$(value ONLY))'
SANITIZERS ?= thread address
ROUNDS ?= 5
PEERS_ARGS ?=
VECTORS_ARGS ?=

PEERS := .build/peers
PEERS_CC := cc -std=c11 -D_GNU_SOURCE -O2 -Wall -Wextra -Werror

MAIN_TARGETS := demo test test-all lint format build release bench sim soak

.DEFAULT_GOAL := help
.PHONY: help setup setup-guard setup-tests build demo demo-build release test lint format docs \
	snippets example bench bench-guard bench-peers sim explore chaos chaos-disk chaos-splits \
	chaos-steady chaos-bank chaos-placement example-ledger soak mutants dialogues check clean \
	example-cluster bench-plot bench-vectors clients releases add-release added-symbols \
	upgrade package test-package restore-limits revocations example-sessions quick-build test-release \
	sanitize sessions-build check-systems bench-readme setup-clients schemas statefulset advice \
	tutorial streams ageing test-all release-checks redis-changes bench-allocations \
	example-tenants newer-sqlite planned-stops roll-out

help: ## lists the targets
	@awk -F ':.*## ' -v main='$(MAIN_TARGETS)' ' \
		/^[a-z-]+:.*## / { row[$$1] = sprintf("  make %-16s %s", $$1, $$2); all[++count] = $$1 } \
		END { print "The main targets:"; \
			for (i = 1; i <= split(main, first, " "); i++) { print row[first[i]]; delete row[first[i]] } \
			print "\nThe others:"; \
			for (i = 1; i <= count; i++) if (all[i] in row) print row[all[i]] }' Makefile

setup: ## installs missing system packages (apt), or prints which are missing
	@scripts/setup

setup-guard: setup
	@scripts/setup valgrind

# This runs in the foreground, because sudo may ask for a password.
setup-tests: setup-guard
	@python3 -c 'import sys; sys.version_info >= (3, 11) or sys.exit("the tests need Python 3.11")'
	@scripts/setup jq python3-h11 python3-yaml curl openssl iproute2 prometheus chromium
	@scripts/setup-peers redis-server
	@scripts/setup-lint

setup-clients:
	@scripts/setup-python Tests/Checks/Clients/requirements.txt .build/clients

build: setup ## the release build of everything, tests and benchmarks too: .build/release
	env KRAFT_TESTS="$${KRAFT_TESTS-all}" scripts/build $(CONFIG) $(or $(BUILD_ARGS),--build-tests)

# With `env`, make starts no shell that a signal would end before the build has saved its work.
quick-build: setup
	@env $(QUICK_BUILD) $(BUILD_ARGS)

demo: demo-build ## kills a leader, grows, splits, shrinks; 0 lost; DEMO_ARGS="--keep-running"
	@$(QUICK_BIN)/kraft-node demo $(DEMO_ARGS)

demo-build: setup
	@echo "demo: building kraft-node; the first time, that takes about 120 steps and some minutes"
	@env $(QUICK_BUILD) --product kraft-node

# Machines need only libuv. The linker finds the static form of the other libraries first.
ARCHIVES := $(CURDIR)/.build/archives
release: setup ## one file that needs no Swift toolchain to run: .build/kraft-node
	$(if $(word 2,$(ARCHIVES)),$(error the path of this clone has a space: move it))
	@mkdir -p $(ARCHIVES)
	@for name in stdc++ xxhash ssl crypto lua5.1 lua5.1-bitop lua5.1-cjson; do \
		ln -sf "$$(clang -print-file-name=lib$$name.a)" $(ARCHIVES)/ || exit 1; done
	@printf '%s\n' 'Name: xxhash' 'Description: static' 'Version: 0.8' \
		'Libs: -L$(ARCHIVES) -lxxhash' > $(ARCHIVES)/libxxhash.pc
	@printf '%s\n' 'Name: openssl' 'Description: static' 'Version: 3' \
		'Libs: -L$(ARCHIVES) -lssl -lcrypto' > $(ARCHIVES)/openssl.pc
	@printf '%s\n' 'Name: lua5.1' 'Description: static' 'Version: 5.1' \
		"Cflags: $$(pkg-config --cflags lua5.1)" \
		'Libs: -L$(ARCHIVES) -llua5.1' > $(ARCHIVES)/lua5.1.pc
	@cp $(ARCHIVES)/lua5.1.pc $(ARCHIVES)/lua-5.1.pc
	@# Its own folder has the shared form of all the others, and would be searched first.
	@sed 's|^Libs: |Libs: -L$(ARCHIVES) |' "$$(pkg-config --variable=pcfiledir libuv)/libuv.pc" \
		> $(ARCHIVES)/libuv.pc
	PKG_CONFIG_PATH=$(ARCHIVES) scripts/build -c release $(STRICT) --product kraft-node \
		--static-swift-stdlib -Xswiftc -Xclang-linker -Xswiftc -static-libgcc \
		-Xlinker --strip-debug --scratch-path .build/static
	@cp .build/static/release/kraft-node .build/kraft-node
	@.build/kraft-node --version

package: release ## a Debian package with a systemd unit: .build/kraft-node.deb
	@scripts/setup dpkg-dev
	@scripts/package .build/kraft-node

test-package: package ## installs the package in an overlay and runs its unit's command; needs root
	@scripts/setup python3 iproute2
	@Tests/Checks/Deployment/package.py .build/kraft-node.deb

test: setup ## the first tier of tests, on the demo's build; any test: ONLY=pattern
	@scripts/test first $(QUICK_BIN) $(PATTERN)

test-all: setup-tests ## all tests on the release build, with lint, other clients and all releases
	@scripts/test all $(BIN) $(PATTERN)

test-release: setup-tests ## test-all with the longest searches, and the examples as packages
	@scripts/test release $(BIN) $(PATTERN)

release-checks: setup-tests ## all checks of a release, in one table; resumes; needs root and hours
	@scripts/release_checks.py

sanitize: setup ## the runtime's tests and clusters under load: SANITIZERS="thread address"
	@status=0; for sanitizer in $(SANITIZERS); do \
		ONLY=$(PATTERN) scripts/sanitize $$sanitizer $(UNOPTIMIZED) || status=1; done; exit $$status

check-systems: quick-build ## type-checks the code for macOS and musl
	@scripts/setup jq
	@scripts/setup-python scripts/systems-tools.txt .build/systems-tools
	@scripts/check-systems $(QUICK_BIN) .build/systems-tools

check: setup ## lint of what isn't committed, and `make test`: for between commits
	@scripts/setup jq
	@scripts/setup-lint
	@scripts/lint --changed
	@scripts/lint-group-access
	@scripts/lint-node-imports
	@scripts/lint-markdown
	@scripts/mutate --check
	@scripts/test first $(QUICK_BIN) $(PATTERN)

lint: ## checks format, imports, purity of the values, scripts, links, and that all mutants apply
	@scripts/setup jq
	@scripts/setup-lint
	@scripts/lint --self-test
	@scripts/bench-guard --self-test
	@scripts/lint
	@scripts/lint-markdown --self-test
	@scripts/lint-group-access
	@scripts/lint-node-imports
	@scripts/lint-markdown
	@scripts/mutate --check
	@scripts/check-manifest
	@scripts/lint-version
	@scripts/lint-limits

format: ## formats the Swift sources in place
	@swift format -i --parallel --recursive Package.swift Sources Tests/*Tests Benchmarks \
		Tests/Checks/BugHunting Tests/Checks/RollOut Tests/Checks/Shared \
		$(wildcard Examples/*/*.swift Examples/*/Sources Examples/*/Tests)

clients: build ## clients of Redis, SQS and Qdrant, at length: Django, PHP, Celery, LangChain
	@php -m 2>/dev/null | grep -qx redis || scripts/apt-install php-cli php-redis
	@scripts/guide-requirements >.build/all-clients.txt
	@cat Tests/Checks/Clients/all-requirements.txt >>.build/all-clients.txt
	@scripts/setup-python .build/all-clients.txt .build/all-clients
	KRAFT_ALL_CLIENTS=1 swift test $(CONFIG) --skip-build --filter ClientPrograms

restore-limits: build ## backs up, restores and merges each service's data at its limits
	KRAFT_FULL_SIZE=1 swift test $(CONFIG) --skip-build --filter RestoreLimits

schemas: build ## compares generated SQL schemas with one plain database: FROM=1 COUNT=5000
	KRAFT_SCHEMA_FROM=$(FROM) KRAFT_SCHEMA_SEEDS=$(or $(COUNT),5000) \
		swift test $(CONFIG) --skip-build --filter "Generated(Schema|Expression)"

releases: build ## checks that the programs and data of earlier releases still work
	@scripts/setup jq python3
	@scripts/check-releases $(BIN)

added-symbols: build ## lists what is public and in no release yet: Tests/Checks/Releases
	@scripts/setup jq python3
	@scripts/release-symbols added . $(BIN)

add-release: setup ## adds a release to Tests/Checks/Releases: COMMIT=… [PROGRAM=folder]
	@test -n "$(COMMIT)" || { echo "make add-release: COMMIT=… is missing" >&2; exit 64; }
	@scripts/setup jq python3
	@scripts/add-release $(COMMIT) $(PROGRAM)

docs: quick-build ## makes the documentation site in .build/docs; fails if a link leads nowhere
	@scripts/setup jq
	@scripts/docs $(QUICK_BIN) .build/docs

snippets: build ## checks that the Swift code in the documentation compiles
	@scripts/snippets $(BIN)

tutorial: setup-tests ## follows the README and the tutorial with make and SwiftPM themselves
	@Tests/Checks/Tutorial/follow.py --cold

example: setup ## tests Examples/FeatureFlags, runs three nodes and kills one
	@scripts/example

example-cluster: setup ## runs Examples/Accounts: it grows, loses a node, splits and drains
	@scripts/setup jq
	scripts/build $(CONFIG) --product accounts
	@Examples/Accounts/grow-and-shrink $(BIN)/accounts

example-tenants: setup ## runs Examples/Tenants: sign-ups and deletions while nodes die and join
	@scripts/setup python3 prometheus
	scripts/build $(CONFIG) --product tenants
	@Examples/Tenants/sign-up $(BIN)

example-ledger: setup ## runs Examples/Ledger: SQL beyond its memory, a split, kills, a migration
	@scripts/setup jq curl
	scripts/build $(CONFIG) --product ledger
	@Examples/Ledger/outgrow-memory $(BIN)/ledger
	@Examples/Ledger/roll-out $(BIN)/ledger

# On the modules of the quick build. `example-sessions` builds it as a user would.
sessions-build: setup
	@env KRAFT_TESTS=Sessions $(QUICK_BUILD) --product session-server
	@env KRAFT_TESTS=Sessions $(QUICK_BUILD) --product library-check

# The flag makes SwiftPM look for files that were added to Kraft.
example-sessions: setup ## runs Examples/Sessions: its sessions outlive a killed node
	@scripts/build $(UNOPTIMIZED) --package-path Examples/Sessions --disable-build-manifest-caching
	@Examples/Sessions/kill-a-node Examples/Sessions/.build/release

bench: setup ## measures all targets, or BENCH_ARGS="writes --groups 48 --in-flight 16 --payload 16"
	scripts/build $(CONFIG) --product kraft-bench
	scripts/build $(CONFIG) --product kraft-node
	@$(BIN)/kraft-bench $(or $(BENCH_ARGS),targets)

bench-guard: setup-guard ## compares the hot paths' instruction counts with their thresholds
	scripts/build $(CONFIG) --product kraft-guard
	scripts/build $(CONFIG) --product kraft-bench
	@scripts/bench-guard $(BIN)

bench-allocations: setup $(PEERS)/allocations.so ## counts the allocations of calls on three nodes
	scripts/build $(CONFIG) --product kraft-bench
	@LD_PRELOAD=$(PEERS)/allocations.so $(BIN)/kraft-bench \
		$(or $(BENCH_ARGS),readme --accounts 100000 --loads deposit:96 transfer:96 closure:96)

bench-peers: setup ## ours beside PostgreSQL, etcd, Redis and others: PEERS_ARGS="--only postgres"
	scripts/build $(CONFIG) --product kraft-bench
	scripts/build $(CONFIG) --product kraft-node
	@scripts/setup-peers
	-@$(MAKE) --no-print-directory --keep-going $(PEERS)/libraft-node $(PEERS)/etcd-load \
		$(PEERS)/queue-load
	@Benchmarks/Peers/run --kraft-bench $(BIN)/kraft-bench --kraft-node $(BIN)/kraft-node \
		--programs $(PEERS) --rounds $(ROUNDS) $(PEERS_ARGS)

bench-readme: setup ## prints the README's table, beside PostgreSQL, libraft, etcd and Redis
	scripts/build $(CONFIG) --product kraft-bench
	scripts/build $(CONFIG) --product kraft-node
	@scripts/setup-peers readme
	-@$(MAKE) --no-print-directory --keep-going $(PEERS)/libraft-node $(PEERS)/etcd-load
	@Benchmarks/Peers/run --kraft-bench $(BIN)/kraft-bench --kraft-node $(BIN)/kraft-node \
		--programs $(PEERS) --rounds $(ROUNDS) --only readme --seconds 2 --warmup 0.5 $(PEERS_ARGS)

bench-plot: ## draws docs/peers.svg from PEERS_JSON, which bench-peers writes with --json
	@scripts/setup-python Benchmarks/Peers/requirements.txt .build/plot
	@.build/plot/bin/python -B Benchmarks/Peers/plot.py $(or $(PEERS_JSON),peers.json) docs/peers.svg

bench-vectors: setup ## vector search beside hnswlib, faiss, pgvector: VECTORS_ARGS="--only library"
	scripts/build $(CONFIG) --product kraft-bench
	scripts/build $(CONFIG) --product kraft-node
	@scripts/setup-peers vectors
	@scripts/setup-python Benchmarks/Vectors/requirements.txt .build/vector-peers
	@PYTHONPATH=Benchmarks/Peers .build/vector-peers/bin/python -B Benchmarks/Vectors/run.py \
		--programs $(BIN) --folder .build/vectors --postgres $(PEERS)/postgres/bin $(VECTORS_ARGS)

$(PEERS)/allocations.so: Benchmarks/Allocations/count.c
	@scripts/setup gcc
	@mkdir -p $(@D)
	@$(PEERS_CC) -shared -fPIC $< -o $@

$(PEERS)/libraft-node: $(wildcard Benchmarks/Peers/common/*.[ch] Benchmarks/Peers/libraft/*.[ch])
	@mkdir -p $(@D)
	@$(PEERS_CC) $(filter %.c,$^) $$(pkg-config --cflags --libs raft libuv) -o $@

$(PEERS)/etcd-load: $(wildcard Benchmarks/Peers/common/*.[ch] Benchmarks/Peers/etcd/*.[ch])
	@mkdir -p $(@D)
	@$(PEERS_CC) $(filter %.c,$^) $$(pkg-config --cflags --libs libuv) -o $@

$(PEERS)/queue-load: $(wildcard Benchmarks/Peers/common/*.[ch] Benchmarks/Peers/queue/*.[ch])
	@mkdir -p $(@D)
	@$(PEERS_CC) $(filter %.c,$^) $$(pkg-config --cflags --libs librabbitmq libuv) -o $@

sim: setup ## replays one seed of the simulator and logs its events: SEED=…
	@test -n "$(SEED)" || { echo "make sim: SEED=… is missing" >&2; exit 64; }
	scripts/build $(CONFIG) --product kraft-sim
	@$(BIN)/kraft-sim $(SEED)

explore: setup ## searches all states of three replicas, within bounds: EXPLORE="leases disks"
	scripts/build $(CONFIG) --product kraft-explore
	@$(BIN)/kraft-explore $(EXPLORE)

chaos-steady: setup ## gives real nodes faults that last, and prints the share of failed requests
	scripts/build $(CONFIG) --product kraft-node
	scripts/build $(CONFIG) --product kraft-chaos
	@cc -O2 -shared -fPIC -o .build/fault.so Tests/Checks/FaultInjection/preload.c -ldl -lpthread
	@$(BIN)/kraft-chaos --steady .build/fault.so

chaos: chaos-steady ## that, then kills and isolates nodes: OPERATIONS=100000 SEED=…
	@$(BIN)/kraft-chaos --operations $(OPERATIONS) --seconds $(SECONDS_OF_CHAOS) \
		$(if $(SEED),--seed $(SEED)) $(CHAOS_ARGS)

chaos-disk: setup ## damages the folders of real nodes while they are down
	scripts/build $(CONFIG) --product kraft-node
	scripts/build $(CONFIG) --product kraft-chaos
	@$(BIN)/kraft-chaos --disks --operations $(OPERATIONS) --seconds $(SECONDS_OF_CHAOS) \
		$(if $(SEED),--seed $(SEED)) $(CHAOS_ARGS)

chaos-splits: setup ## splits, merges and moves groups of real nodes while their leaders are killed
	scripts/build $(CONFIG) --product kraft-node
	scripts/build $(CONFIG) --product kraft-chaos
	@$(BIN)/kraft-chaos --splits $(if $(SEED),--seed $(SEED)) $(CHAOS_ARGS)

chaos-bank: setup ## moves money between groups while nodes are killed and groups split
	scripts/build $(CONFIG) --product kraft-node
	scripts/build $(CONFIG) --product kraft-chaos
	@$(BIN)/kraft-chaos --bank --operations $(OPERATIONS) --seconds $(SECONDS_OF_CHAOS) \
		$(if $(SEED),--seed $(SEED)) $(CHAOS_ARGS)

chaos-placement: setup ## nodes join and leave, groups split, merge and move, nodes are killed
	scripts/build $(CONFIG) --product kraft-node
	scripts/build $(CONFIG) --product kraft-chaos
	@$(BIN)/kraft-chaos --placement --seconds $(SECONDS_OF_CHAOS) $(if $(SEED),--seed $(SEED)) \
		$(CHAOS_ARGS)

revocations: setup ## revokes tokens under load, while two of five real nodes are down
	scripts/build $(CONFIG) --product kraft-node
	@python3 -B Tests/Checks/BugHunting/revocations.py $(BIN)/kraft-node

ageing: setup ## 20,000 tenants and 100 nodes come and go; compares the cost late and early
	scripts/build $(CONFIG) --product kraft-node
	@python3 -B Tests/Checks/BugHunting/ageing.py $(BIN)/kraft-node

redis-changes: setup ## Redis clients that never retry, beside splits, merges and planned restarts
	scripts/build $(CONFIG) --product kraft-node
	@python3 -B Tests/Checks/BugHunting/redis_changes.py $(BIN)/kraft-node

planned-stops: setup setup-clients ## all kinds of clients through restarts and a drain; alerts
	@scripts/setup python3-yaml prometheus haproxy
	scripts/build $(CONFIG) --product kraft-node
	@Tests/Checks/Monitoring/planned_stops.py $(BIN)/kraft-node .build/clients/bin/python

advice: setup ## follows the advice of explain, the log and the runbook on real nodes; needs root
	scripts/build $(CONFIG) --product kraft-node
	scripts/build $(CONFIG) --product faulty-node
	@Tests/Checks/Advice/advice.py $(BIN) $(PATTERN)

streams: setup ## server-sent events in Chromium behind nginx, and a port full of idle streams
	@scripts/setup chromium nginx
	scripts/build $(CONFIG) --product kraft-node
	@Tests/Checks/Streams/streams.py $(BIN)/kraft-node

upgrade: setup ## upgrades a cluster node by node under checked load: UPGRADE_FROM=8e439e51
	@scripts/upgrade --build $(UPGRADE_FROM)
	scripts/build $(CONFIG) --product kraft-node
	scripts/build $(CONFIG) --product kraft-chaos
	@scripts/upgrade $(BIN) $(UPGRADE_FROM) $(if $(SEED),--seed $(SEED)) $(CHAOS_ARGS)

# The product `ledger` has all modules that the check's program imports.
roll-out: setup ## upgrades a Swift program node by node, and goes back from half-way
	@scripts/upgrade --build $(UPGRADE_FROM) ledger
	scripts/build $(CONFIG) --product ledger
	@Tests/Checks/RollOut/roll_out.py $(EARLIER) .

newer-sqlite: build ## SQL's tests and a rolling upgrade, with the newest SQLite of conda-forge
	@scripts/setup python3
	@scripts/setup-peers sqlite
	scripts/build $(CONFIG) --product faulty-node
	LD_LIBRARY_PATH=$(CURDIR)/$(PEERS)/sqlite/only \
		swift test $(CONFIG) --skip-build --no-parallel --filter SQLite
	@python3 -B Tests/Checks/BugHunting/newer_sqlite.py $(BIN) $(PEERS)/sqlite/only

statefulset: setup ## plays the StatefulSet's life under checked load; some: PHASES="disks restore"
	@scripts/setup python3-yaml iproute2 openssl
	@scripts/setup-peers kubernetes
	@$(if $(filter upgrade,$(PHASES)),scripts/upgrade --build $(UPGRADE_FROM) && \
		git show $(UPGRADE_FROM):Examples/Deployment/statefulset.yaml >.build/earlier.yaml)
	scripts/build $(CONFIG) --product kraft-node
	@Tests/Checks/Deployment/statefulset.py $(BIN) --phases $(PHASES) --logs .build/statefulset \
		$(if $(filter upgrade,$(PHASES)),--earlier-file .build/earlier.yaml --upgrade-from $(EARLIER))

soak: build ## new seeds, states and fuzz rounds for MINUTES=10 each, or seeds FROM=1 COUNT=…
	@$(BIN)/kraft-sim $(if $(COUNT),$(FROM) $(COUNT),--minutes $(MINUTES))
	@$(BIN)/kraft-sim --all $(MINUTES)
	@$(BIN)/kraft-explore --minutes $(MINUTES)
	KRAFT_SEARCHES=full KRAFT_FUZZ_FROM=$(FUZZ_FROM) KRAFT_FUZZ_FACTOR=$(MINUTES) \
		swift test $(CONFIG) --skip-build --filter 'Fuzz|CommandLayout|ClientFrames|RedisSimulation'
	@scripts/test release $(BIN) 'Search|Swarm|TestKitTests|Explor|Crash|ManyGroups|Ugly'

mutants: setup ## breaks single lines, and checks that the tests notice; some: MUTANTS="read- vote-"
	@scripts/mutate $(MUTANTS)

dialogues: build ## rewrites the traces in the dialogues; review the diff afterwards
	KRAFT_REWRITE_DIALOGUES=1 swift test $(CONFIG) --skip-build --filter DialogueTests
	@git diff --stat -- Tests/RaftCoreTests/Dialogues

clean: ## removes all build products
	rm -rf .build
