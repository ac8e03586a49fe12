# Two commands are enough: `make demo` and `make test`. `make help` lists the others.

# A flag, not a setting in Package.swift, which dependent programs would inherit. SwiftPM doesn't
# apply it to the packages that it fetches.
STRICT := -Xswiftc -warnings-as-errors
TESTABLE := -c release -Xswiftc -enable-testing $(STRICT)
# The compiler's checks of itself take time, and change no code.
UNVERIFIED := -Xswiftc -Xfrontend -Xswiftc -disable-llvm-verify

# The release build, which benchmarks, tools and the second tier of tests share.
CONFIG := $(TESTABLE) $(UNVERIFIED)
BIN := .build/release

# For `kraft-node --version`.
export KRAFT_COMMIT := $(or $(shell git describe --always --dirty 2>/dev/null),unknown)

# The quick build, which `demo` and `test` share (decision 65). It optimizes nothing, and parses
# each module once.
UNOPTIMIZED := $(TESTABLE) -Xswiftc -Onone -Xswiftc -no-emit-module-separately-wmo $(UNVERIFIED)
QUICK_BUILD := scripts/build $(UNOPTIMIZED) --scratch-path .build/quick
QUICK_BIN := .build/quick/release

# Some checks of a release make further builds without optimization.
RUN_CHECKS := env UNOPTIMIZED='$(UNOPTIMIZED)' scripts/release_checks.py

ARGS ?=
BENCH_ARGS ?=
BUILD_ARGS ?=
BUILT ?=
COUNT ?=
DEMO_ARGS ?=
EXAMPLE ?= flags
FROM ?= 1
FUZZ_FROM ?= $(shell date +%s)000
MINUTES ?= 10
MUTANTS ?=
ONLY ?=
PEERS_ARGS ?=
PRODUCT ?=
ROUNDS ?= 5
SEED ?=
UPGRADE_FROM ?= e4366d63
# As it was typed, for the shell: names of tests have apostrophes, and patterns have dollar signs.
PATTERN := '$(subst ','\'',$(value ONLY))'

.DEFAULT_GOAL := help
.PHONY: help demo test test-all lint format build release package example docs bench bench-peers \
	sim soak mutants upgrade release-checks clean setup setup-tests quick-build

help:
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-16s %s\n", $$1, $$2 }' Makefile

demo: setup ## kills a leader, grows, splits, shrinks; 0 lost; DEMO_ARGS="--keep-running"
	@echo "demo: building kraft-node; the first time, that takes about 120 steps and some minutes"
	@env $(QUICK_BUILD) --product kraft-node
	@$(QUICK_BIN)/kraft-node demo $(DEMO_ARGS)

test: setup ## the first tier of tests, on the demo's build; any test: ONLY=pattern
	@scripts/test first $(QUICK_BIN) $(PATTERN)

test-all: setup-tests ## both tiers of tests, and lint; any test on the release build: ONLY=pattern
	@scripts/test all $(BIN) $(PATTERN)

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
	@swift format -i --parallel --recursive Package.swift Sources Tests Benchmarks \
		$(wildcard Examples/*/*.swift Examples/*/Sources Examples/*/Tests)

build: setup ## the release build of everything, in .build/release; one program: PRODUCT=kraft-node
	env KRAFT_TESTS="$${KRAFT_TESTS-all}" scripts/build $(CONFIG) \
		$(or $(PRODUCT:%=--product %),$(BUILD_ARGS),--build-tests)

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

example: setup ## runs an example's cluster: EXAMPLE=flags, accounts, ledger, sessions or tenants
	@$(RUN_CHECKS) 'example-$(EXAMPLE)'

docs: quick-build ## makes the documentation site in .build/docs; fails if a link leads nowhere
	@scripts/setup jq
	@scripts/docs $(QUICK_BIN) .build/docs

bench: setup ## measures all targets, or BENCH_ARGS="writes --groups 48 --in-flight 16 --payload 16"
	scripts/build $(CONFIG) --product kraft-bench
	scripts/build $(CONFIG) --product kraft-node
	@$(BIN)/kraft-bench $(or $(BENCH_ARGS),targets)

bench-peers: setup ## ours beside PostgreSQL, etcd, Redis and others; a part: ONLY=readme or vectors
	scripts/build $(CONFIG) --product kraft-bench
	scripts/build $(CONFIG) --product kraft-node
	@env ROUNDS=$(ROUNDS) scripts/bench-peers $(or $(ONLY),all) $(PEERS_ARGS)

sim: setup ## replays one seed of the simulator and logs its events: SEED=…
	@test -n "$(SEED)" || { echo "make sim: SEED=… is missing" >&2; exit 64; }
	scripts/build $(CONFIG) --product kraft-sim
	@$(BIN)/kraft-sim $(SEED)

soak: build ## new seeds, states and fuzz rounds for MINUTES=10 each, or seeds FROM=1 COUNT=…
	@$(BIN)/kraft-sim $(if $(COUNT),$(FROM) $(COUNT),--minutes $(MINUTES))
	@$(BIN)/kraft-sim --all $(MINUTES)
	@$(BIN)/kraft-explore --minutes $(MINUTES)
	KRAFT_SEARCHES=full KRAFT_FUZZ_FROM=$(FUZZ_FROM) KRAFT_FUZZ_FACTOR=$(MINUTES) \
		swift test $(CONFIG) --skip-build --filter 'Fuzz|CommandLayout|ClientFrames|RedisSimulation'
	@scripts/test release $(BIN) 'Search|Swarm|TestKitTests|Explor|Crash|ManyGroups|Ugly'

mutants: setup ## breaks single lines, and checks that the tests notice; some: MUTANTS="read- vote-"
	@scripts/mutate $(MUTANTS)

upgrade: setup ## upgrades a cluster node by node under checked load: UPGRADE_FROM=e4366d63
	@$(RUN_CHECKS) upgrade

release-checks: setup ## all checks of a release, which need root and hours; some: ONLY="advice"
	@$(RUN_CHECKS) $(PATTERN)

clean: ## removes all build products
	rm -rf .build

# The other targets and the scripts call these.

# Installs missing system packages with apt, or prints which are missing.
setup:
	@scripts/setup

# This runs in the foreground, because sudo may ask for a password.
setup-tests: setup
	@python3 -c 'import sys; sys.version_info >= (3, 11) or sys.exit("the tests need Python 3.11")'
	@scripts/setup valgrind jq python3-h11 python3-yaml curl openssl iproute2 prometheus chromium
	@scripts/setup-peers redis-server
	@scripts/setup-lint
	@scripts/setup-python Tests/Checks/Clients/requirements.txt .build/clients

# With `env`, make starts no shell that a signal would end before the build has saved its work.
quick-build: setup
	@env $(QUICK_BUILD) $(BUILD_ARGS)
