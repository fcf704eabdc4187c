# Isotherm: builds, checks, tests, benchmarks and the demo.
#
# `make help` lists the targets.
#
# The libraries of RocksDB and jemalloc are compiled once for all target directories and clones of a user (`make deps`) and
# linked from there. start, check, quick, test and demo share the cargo profile `quick`, which has debug assertions, and links a
# prebuilt RocksDB where there is one (scripts/rocksdb-prebuilt.sh).
# Every cargo call selects the whole workspace: with another selection cargo resolves features differently and
# compiles half of the dependencies again.

export ISOTHERM_CACHE ?= $(HOME)/.cache/isotherm
export CARGO_TARGET_DIR ?= $(ISOTHERM_CACHE)/target
export ROCKSDB_LIB_DIR := $(shell scripts/rocksdb.sh --dir)
export ROCKSDB_STATIC := 1
export JEMALLOC_OVERRIDE := $(shell scripts/jemalloc.sh --path)
export PATH := $(shell scripts/deps.sh --dir tools):$(PATH)
BIN := $(CARGO_TARGET_DIR)/release/isotherm
# With BIN=FILE, many tests use that binary and do not build one.
GIVEN_BIN := $(if $(filter file,$(origin BIN)),,$(abspath $(BIN)))
HOST = $(shell rustc -vV | sed -n 's/^host: //p')
DIST_BIN = $(CARGO_TARGET_DIR)/$(HOST)/dist/isotherm
# How often a cluster under load runs which parts of the code. It fits only one compiler and one state of the source.
# The shell names it anew in each command, because the source can change while a profile is recorded.
PROFILE = $$(scripts/profile-path.sh)
CARGO := cargo
# The compiler runs faster on huge pages. Tests do without them, because the setting also applies to the product.
COMPILE := MALLOC_CONF=thp:always,metadata_thp:always $(CARGO)
# All clones share the target directory. This tells from which sources it was built, so that CI compiles only what differs.
SHARED := scripts/shared-build.py env
ALL := --release --workspace
CHECKED := --profile quick --workspace
TESTS := --cargo-profile quick --workspace
TEST_DIR := $(CARGO_TARGET_DIR)/quick
TEST_BIN := $(TEST_DIR)/isotherm
# The benchmarks' client for PostgreSQL. It adds features to dependencies of the product, which changes the names of symbols.
# So `dist` selects it even if it builds no benchmark, as scripts/record-profile.sh does.
POSTGRES := --features isotherm-benches/postgres

SECONDS ?= 60
SEEDS ?= 500
FROM ?= 1
# The same commit gives the same result. `make fuzz`, or another number here, tries new inputs.
export PROPTEST_RNG_SEED ?= 1

# Only the command line selects a suite: a variable of the environment must not make `make test` run fewer tests.
SUITE :=
# The targets that run the Rust tests.
RUST_TESTS := test-long $(if $(SUITE),,test)

.PHONY: deps tools env build binary dist dist-binary console demo test check tidy advisories fix bench jepsen seeds abuse negative-controls fuzz clean

# Installs libclang and a C++ compiler if they are missing, and builds the libraries of jemalloc and RocksDB.
deps: ## Setup: install the compilers, and build jemalloc and RocksDB
	@scripts/deps.sh
	@scripts/jemalloc.sh
	@scripts/rocksdb.sh

# The same for the targets that use the profile `quick`. They must all link one library, or cargo would compile again.
QUICK_TARGETS := env demo check check-rust fix quick $(RUST_TESTS) test-binary test-redis book-commands negative-controls suite-upgrade suite-api-pages
QUICK_ROCKSDB := $(shell scripts/rocksdb-prebuilt.sh --dir)
$(QUICK_TARGETS): export ROCKSDB_LIB_DIR := $(QUICK_ROCKSDB)
$(QUICK_TARGETS): test-deps
.PHONY: test-deps
test-deps:
	@scripts/deps.sh >&2
	@scripts/jemalloc.sh
	@scripts/rocksdb-prebuilt.sh

# A target is listed if its line ends with two hashes, its group and its description. Those of START come first, in this order.
START := start install demo quick test check tidy fix seeds jepsen bench
.PHONY: help
help: ## Setup: list the targets
	@list() { sed -n "s/^\($$1\):.* ## $$2: /\1|/p" Makefile | sort -t '|' -k 1,1 | awk -F '|' '{ printf "  %-24s%s\n", $$1, $$2 }'; }; \
	echo Start; \
	for target in $(START); do list $$target '[A-Za-z]*'; done; \
	for group in Build Check Test Faults Setup; do \
	  printf '\n%s\n' $$group; \
	  list '[a-z0-9 -]*' $$group | grep -v $(START:%=-e '^  % '); \
	done; \
	printf '\nSuites of make test SUITE=name\n'; \
	sed -n 's/^# \([a-z0-9-]*\) ## /\1|/p' Makefile | awk -F '|' '{ printf "  %-24s%s\n", $$1, $$2 }'

# Installs cargo-deny, cargo-nextest and the programs of `make tidy`.
tools: ## Setup: install the linters and the test runner
	@scripts/deps.sh tools || scripts/skip.sh "the programs of scripts/tools.txt could not be installed"

# Install what tests need to cut the network between processes, and to disturb their disks. Only root can do either.
NETWORK_TOOLS := [ "$$(id -u)" != 0 ] || scripts/deps.sh network || scripts/skip.sh "ip, nft, iptables and nsenter could not be installed"
DISK_TOOLS := [ "$$(id -u)" != 0 ] || scripts/deps.sh disks || scripts/skip.sh "strace and mkfs.ext4 could not be installed"
REDIS_TOOLS := scripts/deps.sh redis redis-server || scripts/skip.sh "redis-server could not be installed"

# Installs the programs that the Rust tests start. The tests of deploy/ report a skip if theirs are missing; helm needs micromamba.
.PHONY: test-tools
test-tools: tools
	@$(NETWORK_TOOLS)
	@$(DISK_TOOLS)
	@$(REDIS_TOOLS)
	@scripts/deps.sh helm promtool || true

# Prints the environment for calling cargo without make: `eval "$$(make -s env)"`.
env: ## Setup: print the environment for calling cargo
	@echo 'export CARGO_TARGET_DIR=$(CARGO_TARGET_DIR) ROCKSDB_LIB_DIR=$(ROCKSDB_LIB_DIR) ROCKSDB_STATIC=1'
	@echo 'export JEMALLOC_OVERRIDE=$(JEMALLOC_OVERRIDE)'
	@echo 'export PATH=$(shell scripts/deps.sh --dir tools):"$$PATH"'

build: deps ## Build: build all programs
	$(COMPILE) build $(ALL) --bins

# Builds a binary that tokio-console can observe, in a target directory of its own: its flags apply to every
# crate. Tasks are visible only with debug assertions, because releases leave out everything below DEBUG.
console: deps ## Build: build for tokio-console
	RUSTFLAGS="--cfg tokio_unstable -C debug-assertions=on" CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/console \
	  $(COMPILE) build --release -p isotherm --features console

# Builds what is measured and packaged: optimized as a whole, and by how often a cluster under load runs each part. That is
# recorded first if the source has changed, which takes as long as the build. With RECORD_PROFILE=0 it is not.
dist: deps ## Build: build the optimized binary
	@[ -f "$(PROFILE)" ] || [ "$(RECORD_PROFILE)" = 0 ] || scripts/record-profile.sh "$(PROFILE)"
	@profile=$(PROFILE); [ -f "$$profile" ] || profile=; how="dist, $$([ -n "$$profile" ] && echo with || echo without) the recorded profile"; \
	echo "building $$how" && \
	RUSTFLAGS="$${profile:+-Cprofile-use=$$profile}" CARGO_INCREMENTAL=0 \
	  $(COMPILE) build --profile dist --workspace $(POSTGRES) $(addprefix --bin ,isotherm $(DIST_TOOLS)) --target $(HOST) && \
	{ [ -z "$$profile" ] || scripts/check-profile.sh "$$profile" $(DIST_BIN); } && \
	scripts/record-build.sh $(DIST_BIN) "$$how"

# Compiles once with the settings of `dist`, and with a profile only if this source has one. BUILD=dist records one first, and
# BUILD=release also leaves out the optimization across crates.
# A second make builds it, because the directory of RocksDB depends on the C++ compiler, which may be installed only now.
BUILD = once
PREFIX ?= $(if $(filter 0,$(shell id -u)),/usr/local,$(HOME)/.local)
BINDIR = $(patsubst ~/%,$(HOME)/%,$(PREFIX:/=)/bin)
REQUIRE_WRITABLE = mkdir -p "$(1)" && [ -w "$(1)" ] || { echo "you cannot write to $(1): choose another PREFIX" >&2; exit 1; }
ADVISE_PATH = { found=$$(command -v isotherm); [ "$$found" -ef "$(BINDIR)/isotherm" ]; } || \
  echo "$(BINDIR) is not on your PATH$${found:+ before $$found}. To add it: export PATH=\"$$(cd "$(BINDIR)" && pwd):\$$PATH\""
.PHONY: install
install: ## Build: install the optimized binary in PREFIX/bin; BUILD=dist takes longer, and runs faster
	@case "$(BUILD)" in once | dist | release) ;; *) echo "BUILD must be once, dist or release" >&2; exit 2 ;; esac
	@$(call REQUIRE_WRITABLE,$(DESTDIR)$(BINDIR))
	@scripts/deps.sh
	@$(MAKE) --no-print-directory $(if $(filter release,$(BUILD)),binary,dist) $(if $(filter once,$(BUILD)),RECORD_PROFILE=0)
	install -m 755 "$(if $(filter release,$(BUILD)),$(BIN),$(DIST_BIN))" "$(DESTDIR)$(BINDIR)/isotherm"
	@[ "$(BUILD)" != once ] || [ -f "$(PROFILE)" ] || \
	  echo "This source has no recorded profile, so the binary is slower than that of 'make install BUILD=dist'."
	@[ -n "$(DESTDIR)" ] || $(ADVISE_PATH)

# The first command of the README. With BIN=FILE it starts that binary, and compiles nothing.
# It builds in a second make for the same reason as `install`.
.PHONY: start
start: ## Build: build for the tests, link that binary into PREFIX/bin, start a cluster, and show a quota and a total
	@$(call REQUIRE_WRITABLE,$(BINDIR))
ifeq ($(GIVEN_BIN),)
	@scripts/deps.sh
	@$(MAKE) --no-print-directory quick-binary
endif
	@BIN="$(or $(GIVEN_BIN),$(TEST_BIN))" BINDIR="$(BINDIR)" scripts/start.sh
	@$(ADVISE_PATH)

# Builds only the product, as `make test` does, which then compiles none of its crates again. Only that reuse needs Python.
.PHONY: quick-binary
quick-binary: export ROCKSDB_LIB_DIR := $(QUICK_ROCKSDB)
quick-binary: test-deps
	$$(scripts/deps.sh python && echo $(SHARED) || echo env) $(COMPILE) build $(CHECKED) --bin isotherm

dist-binary:
	@echo $(DIST_BIN)

# Builds only the product, and not the tools and tests beside it.
binary: deps ## Build: build only the product
	$(COMPILE) build $(ALL) --bin isotherm

demo: quick-binary ## Test: run a real cluster, kill a node, verify every key and an invoice
	@scripts/deps.sh redis || scripts/skip.sh "redis-cli could not be installed"
	@echo "The demo runs the build of the tests, which is slower than that of 'make dist'."
	@BIN=$(TEST_BIN) scripts/demo.sh

# With SECURE=1 the clusters of test, jepsen and demo use certificates.
ifneq ($(filter-out 0,$(SECURE)),)
export ISOTHERM_TEST_CERTS := $(ISOTHERM_CACHE)/test-certs
export DEMO_SECURE := 1
$(RUST_TESTS) test-redis jepsen: $(ISOTHERM_TEST_CERTS)/admin/ca.crt
$(ISOTHERM_TEST_CERTS)/admin/ca.crt: | test-binary
	rm -rf $(ISOTHERM_TEST_CERTS)
	$(TEST_BIN) cert create-ca $(ISOTHERM_TEST_CERTS)/ca
	$(TEST_BIN) cert create-client root --admin --days 3650 --ca $(ISOTHERM_TEST_CERTS)/ca --out $(@D)
endif

# Tests start processes of the binary, so it is built first. The other programs that they start are built with them.
# What the compiler wrote is synced before: its writeback would stall the logs of the first clusters for a second.
# The suites in Python leave half of the cores idle, so the short ones run beside the first.
PYTHON_SUITES := packages sql-sample postgres-sample harness
$(RUST_TESTS): export ISOTHERM_BIN = $(TEST_BIN)
$(RUST_TESTS): export ISOTHERM_FAULTS_BIN = $(TEST_DIR)/examples/isotherm-faults
ifeq ($(SUITE),)
test: test-binary test-tools ## Test: all tests but the long ones; TEST=name selects tests, and SUITE=name runs a suite
	$(if $(TEST),,$(MAKE) --no-print-directory --jobs=2 --output-sync=target test BIN=$(TESTED_BIN) SUITE="$(PYTHON_SUITES)")
	$(if $(TEST),,$(if $(wildcard .git),python3 scripts/check-documents.py,@scripts/skip.sh "the check of documents needs a Git clone"))
	@if $(CARGO) nextest --version >/dev/null 2>&1; then \
	  $(CARGO) nextest run $(TESTS) --no-run && sync && \
	  scripts/count-skips.sh $(CARGO) nextest run $(TESTS) $(if $(TEST),-E 'test($(TEST))',--profile short); \
	else \
	  scripts/count-skips.sh $(CARGO) test $(CHECKED) --lib --bins --tests -- --test-threads=2 '$(TEST)'; \
	fi
else
test: $(SUITE:%=suite-%)
endif

# Runs exactly what `make test` leaves out (.config/nextest.toml). SHARE=k/n runs every n-th of these tests, from the k-th on.
# The first share also runs the suite `helm`.
.PHONY: test-long
test-long: test-binary test-tools ## Test: the long tests; SHARE=k/n runs one of n shares
	$(CARGO) nextest run $(TESTS) --no-run && sync
	scripts/count-skips.sh $(CARGO) nextest run $(TESTS) --profile short --ignore-default-filter -E 'not default()' \
	  $(if $(SHARE),--partition slice:$(SHARE))
	$(if $(filter 1/%,$(or $(SHARE),1/1)),scripts/test-helm.sh)

# The commands of `make test SUITE=name`. `make help` prints the comments with two hashes. CONTRIBUTING.md describes the suites.
# With BIN=FILE they test that binary, except for `upgrade` and `scheduler`. TEST=name selects among tests in Python.
TESTED_BIN = $(or $(GIVEN_BIN),$(TEST_BIN))
SELECTED = $(if $(TEST),-k '$(TEST)')
# harness ## unit tests of the benchmark harness and the scripts
run-harness = python3 -m unittest discover --buffer --start-directory scripts/tests && \
  python3 -m unittest discover --buffer --start-directory benches/harness/tests --top-level-directory benches
# packages ## the packages for Python and TypeScript, and the recipes
run-packages = $(NETWORK_TOOLS) && ISOTHERM_BIN=$(TESTED_BIN) scripts/test-packages.sh $(SELECTED)
# packages-kills ## increments through both packages for SECONDS, under kills
run-packages-kills = ISOTHERM_BIN=$(TESTED_BIN) ISOTHERM_KILL_SECONDS=$(SECONDS) \
  scripts/test-packages.sh -k increments_count_once --numprocesses 0 --capture=no
# api-pages ## the programs of docs/book/programming, and increments for SECONDS under kills
run-api-pages = export ISOTHERM_BIN=$(TESTED_BIN) && scripts/deps.sh go api-libraries && scripts/test-packages.sh -k test_pages && \
  ISOTHERM_API_PAGES=1 ISOTHERM_INCREMENT_SECONDS=$(SECONDS) ISOTHERM_PYTHON=$$(scripts/deps.sh --dir api-libraries)/python/bin/python \
  $(CARGO) test $(CHECKED) --test system -- api_pages:: --nocapture --test-threads=1
# sql-sample ## the part of test-sql that make test runs
run-sql-sample = ISOTHERM_BIN=$(TESTED_BIN) scripts/test-sql.sh $(SELECTED)
# postgres-sample ## the part of test-postgres that make test runs
run-postgres-sample = ISOTHERM_BIN=$(TESTED_BIN) scripts/test-postgres.sh sample $(SELECTED)
# superset ## a chart of Superset in Chromium; PICTURE=FILE keeps it
run-superset = ISOTHERM_BIN=$(TESTED_BIN) scripts/test-postgres.sh superset $(SELECTED)
# redis-clients ## the part of test-redis that runs real clients
run-redis-clients = $(REDIS_TOOLS) && BIN=$(TESTED_BIN) scripts/test-redis.sh
# console ## the console in Chromium; PICTURE=FILE keeps a picture
run-console = BIN=$(abspath $(BIN)) scripts/test-pages.sh
# deb ## the package and the tarball on a new Debian system; needs root
run-deb = BIN=$(abspath $(BIN)) scripts/test-deb.sh
# s3 ## backups in a bucket of SeaweedFS
run-s3 = BIN=$(abspath $(BIN)) scripts/test-s3.sh
# helm ## the procedures of the Helm chart on an API server
run-helm = scripts/test-helm.sh $(SELECTED)
# upgrade ## the upgrade from the released binary under load, with a step back
run-upgrade = released=$${ISOTHERM_RELEASED_BIN:-$$(scripts/released.sh)} && ISOTHERM_RELEASED_BIN=$$released ISOTHERM_BIN=$(TEST_BIN) \
  $(CARGO) nextest run $(TESTS) --run-ignored only -E 'test(/^upgrade::release::/)'
# scheduler ## the scheduler's simulator with 1,000 nodes and 100,000 ranges
run-scheduler = $(CARGO) nextest run $(ALL) --run-ignored only -E 'package(isotherm-scheduler)'

SUITES := $(patsubst run-%,suite-%,$(filter run-%,$(.VARIABLES)))
$(foreach name,$(SUITE),$(if $(run-$(name)),,$(error There is no suite '$(name)'; `make help` lists them)))
.PHONY: $(SUITES)
$(SUITES): suite-%:
	@$(run-$*)
ifeq ($(GIVEN_BIN),)
$(addprefix suite-,packages packages-kills api-pages sql-sample postgres-sample superset redis-clients) test-sql test-postgres: test-binary
$(addprefix suite-,console deb s3): binary
endif
suite-upgrade: test-binary tools
suite-scheduler: build

# With the examples, so that cargo selects the features that the tests need, and compiles nothing twice.
# For `make test` also with the tests, which use the other cores while the last crates wait for each other.
.PHONY: test-binary
$(RUST_TESTS): MORE_TARGETS = --tests
test-binary:
	$(SHARED) $(COMPILE) build $(CHECKED) --bin isotherm --examples $(MORE_TARGETS)

# Leaves out the tests that wait for elections and timeouts in real time (.config/nextest.toml).
.PHONY: quick
quick: tools ## Test: unit tests and a few simulated clusters, with debug assertions
	$(CARGO) nextest run $(TESTS) --profile quick --lib --test seeds
	$(TEST_DIR)/seeds --from $(FROM) --count 6

.PHONY: check-rust
check: check-rust ## Check: format, lints, documentation, licences
	RUSTDOC="$(CURDIR)/scripts/rustdoc.sh" RUSTDOCFLAGS="-D warnings -A rustdoc::private_intra_doc_links" \
	  $(COMPILE) doc $(CHECKED) $(POSTGRES) --no-deps --document-private-items --quiet

check-rust: tools ## Check: only the format, lints and licences of the Rust code
	$(CARGO) fmt --all --check
	$(SHARED) $(COMPILE) clippy $(CHECKED) $(POSTGRES) --all-targets -- -D warnings
	@if $(CARGO) deny --version >/dev/null 2>&1; then \
	  $(CARGO) deny $(POSTGRES) --log-level error check bans licenses sources; \
	else \
	  scripts/skip.sh "cargo-deny is not installed: licences and sources of dependencies were not checked"; \
	fi

# Runs ruff, mypy and shellcheck on the scripts and the Python package, and the script `lint` of every package.json.
.PHONY: lint
check: lint
lint: tools ## Check: lint and type-check the scripts and the client packages
	@scripts/deps.sh shellcheck || true
	@scripts/lint.sh

# Checks spelling, unused dependencies, the format of TOML files, documents and terms. Compiles nothing.
tidy: tools ## Check: spelling, unused dependencies, documents
	@scripts/tidy.sh

# Checks the dependencies for known vulnerabilities. Downloads the list of them from GitHub.
advisories: tools ## Check: known vulnerabilities of dependencies
	$(CARGO) deny $(POSTGRES) --log-level error check advisories

fix: tools ## Check: format the code and apply lints
	$(CARGO) fmt --all
	taplo fmt --config .config/taplo.toml
	$(COMPILE) clippy $(CHECKED) $(POSTGRES) --all-targets --fix --allow-dirty --allow-staged

# The benchmarks write benches/results/ and the pages of figures (benches/README.md). BASELINE is an older binary.
# Without PARTS, the set of figures takes a calculated 89 minutes after the build, and parts of it need root.
bench: DIST_TOOLS = compare disk-sync etcd-transfers open-load port-load postgres-meter
bench: dist ## Test: record the figures for choosing and sizing, or run the benchmarks PARTS
	@BIN=$(DIST_BIN) benches/run $(or $(PARTS),--figures)

# Packs the optimized binary and its services for Debian.
.PHONY: deb
deb: dist ## Build: build the package for Debian
	@BIN=$(DIST_BIN) scripts/deb.sh

# BIN=FILE packs that binary, and compiles nothing. The files of an earlier release go, so that `release/*.whl` names one version.
.PHONY: release
release: $(if $(GIVEN_BIN),,dist) ## Build: write a tarball, the Debian package and the wheels into release/
	@rm -f $(addprefix release/isotherm*.,tar.gz deb debug whl)
	@BIN=$(or $(GIVEN_BIN),$(DIST_BIN)) OUT=release scripts/release.sh

# With WORKLOAD or NEMESIS: runs a workload under faults for SECONDS, on NODES nodes with RANGES ranges and META_NODES
# members of the meta service; IDLE_PERIODS=1 lets ranges hibernate. Without both: runs every workload under every fault, as
# far as no result is valid yet, JOBS runs at a time, CELLS runs or MINUTES at most; with LONG=1 the six runs of
# 10 minutes; with THIS_COMMIT=1 results of other commits do not count (jepsen-like-tests/README.md).
# SAMPLE=1 runs every fault once, with all workloads in turn, for SECONDS (25) each; that takes about 20 minutes.
# FAULTS=A,B selects the runs of the matrix, or of its sample, that have one of these faults.
# The fault `coordinator` needs `isotherm-faults`, the product with switches that break invariants on purpose.
JEPSEN := scripts/own-network.sh $(CARGO_TARGET_DIR)/release/jepsen
RESULTS := jepsen-like-tests/results
jepsen: build ## Faults: workloads under faults, on real processes
	@$(NETWORK_TOOLS)
	@$(DISK_TOOLS)
	$(COMPILE) build $(ALL) --bin isotherm --example isotherm-faults
ifneq ($(filter-out 0,$(SAMPLE)),)
	ISOTHERM_BIN=$(BIN) $(JEPSEN) matrix --sample --results $(RESULTS) $(if $(JOBS),--jobs $(JOBS)) \
	  $(if $(filter file,$(origin SECONDS)),,--seconds $(SECONDS)) $(if $(SEED),--seed $(SEED)) $(if $(FAULTS),--faults $(FAULTS))
else ifeq ($(WORKLOAD)$(NEMESIS),)
	ISOTHERM_BIN=$(BIN) $(JEPSEN) matrix --results $(RESULTS) $(if $(LONG),--long,--seconds $(SECONDS)) \
	  $(if $(SEED),--seed $(SEED)) $(if $(JOBS),--jobs $(JOBS)) $(if $(CELLS),--cells $(CELLS)) $(if $(filter-out 0,$(REDIS)),--redis) \
	  $(if $(MINUTES),--minutes $(MINUTES)) $(if $(filter-out 0,$(THIS_COMMIT)),--this-commit) $(if $(FAULTS),--faults $(FAULTS))
else
	ISOTHERM_BIN=$${ISOTHERM_BIN:-$(BIN)} $(JEPSEN) --workload $(or $(WORKLOAD),register) \
	  --nemesis $(or $(NEMESIS),kill) --seconds $(SECONDS) --seed $(or $(SEED),1) --keep-failed $(RESULTS)/failed \
	  $(if $(HISTORY),--history $(HISTORY)) $(if $(NODES),--nodes $(NODES)) $(if $(RANGES),--ranges $(RANGES)) \
	  $(if $(META_NODES),--meta-nodes $(META_NODES)) $(if $(filter-out 0,$(IDLE_PERIODS)),--idle-periods) \
	  $(if $(filter-out 0,$(WATCHES)),--watches)
endif

# Runs SEEDS simulated clusters, with the seeds from FROM on, under every fault. With RECORD=1 the record's SEEDS seeds are
# divided among all kinds of lives and run,
# as far as jepsen-like-tests/results/seeds.json does not say that they have passed. With WITHOUT=RULE a rule of the
# protocol is broken, and a seed must fail (crates/testing/simulation/src/rules.rs). With THIS_COMMIT=1 recorded seeds of other
# commits do not count. With MISTAKES=1 or MISTAKES=KIND an operator makes a mistake in each cluster.
# With LOSSES=1 or LOSSES=KIND each cluster loses processes for good, and is recovered.
# With SHORTAGES=1 or SHORTAGES=KIND each cluster lacks a quorum, room for intents or disk space.
# With ZONES=1 or ZONES=KIND one of three zones of each cluster is slow or half reachable.
# With TRANSACTIONS=1 the clients use transactions and expiry, and the run prints what it has covered.
# With TABLES=1 constraints, counters and bounds change beside writers.
# With WATCHES=1 watchers and a continuous backup run beside the clients.
seeds: build ## Faults: simulated clusters under faults
	$(CARGO_TARGET_DIR)/release/seeds $(if $(WITHOUT),--without $(WITHOUT)) --from $(FROM) --count $(SEEDS) \
	  $(if $(RECORD),--results $(RESULTS) --keep-going) $(if $(filter-out 0,$(THIS_COMMIT)),--this-commit) \
	  $(if $(filter-out 0,$(MISTAKES)),--mistakes $(filter-out 1,$(MISTAKES))) \
	  $(if $(filter-out 0,$(LOSSES)),--losses $(filter-out 1,$(LOSSES))) \
	  $(if $(filter-out 0,$(SHORTAGES)),--shortages $(filter-out 1,$(SHORTAGES))) \
	  $(if $(filter-out 0,$(ZONES)),--zones $(filter-out 1,$(ZONES))) \
	  $(if $(filter-out 0,$(TRANSACTIONS)),--transactions) $(if $(filter-out 0,$(TABLES)),--tables) $(if $(filter-out 0,$(WATCHES)),--watches)

# Runs misbehaving clients against nodes that are killed, and prints the memory of every process over time.
abuse: build ## Faults: misbehaving clients, and memory over time
	ISOTHERM_BIN=$${ISOTHERM_BIN:-$(BIN)} ISOTHERM_ABUSE_SECONDS=$(SECONDS) \
	  $(CARGO) test $(ALL) --test processes -- abuse:: --nocapture

# Generates commands.md, settings.md and metrics.md in docs/book/reference. Without the variable, these tests compare.
.PHONY: book-commands
book-commands: tools ## Check: write the reference of commands, settings and metrics
	ISOTHERM_WRITE_PAGES=1 $(CARGO) nextest run $(TESTS) --lib -E 'test(reference_page_is_up_to_date)'

# Runs real Redis clients against a cluster, and then compares the replies to REDIS_SEEDS random sequences of commands with
# those of Redis. BIN=FILE tests that binary.
REDIS_SEEDS ?= 2000
.PHONY: test-redis
test-redis: suite-redis-clients ## Test: test real Redis clients, and compare replies with Redis
	ISOTHERM_BIN=$(TESTED_BIN) ISOTHERM_REDIS_SEEDS=$(REDIS_SEEDS) ISOTHERM_NO_SKIPS=1 \
	  $(CARGO) test $(CHECKED) --test system -- redis_differential:: --nocapture --test-threads=1

# Compares QUERIES random queries, with the seeds from FROM on, with DuckDB, and runs TPC-H queries 1 and 6 under faults
# (crates/logic/sql/tests/reference/README.md). BIN=FILE tests that binary, and compiles nothing. TEST=name selects tests.
QUERIES ?= 5000
.PHONY: test-sql
test-sql: ## Test: compare SQL with DuckDB, and run TPC-H under faults
	@scripts/deps.sh sql-tools
	@ISOTHERM_SQL_FROM=$(FROM) ISOTHERM_SQL_QUERIES=$(QUERIES) $(run-sql-sample)

# Compares what real clients get from Isotherm and from PostgreSQL (crates/serve/postgres/tests/clients/README.md).
# BIN=FILE tests that binary, and compiles nothing. TEST=name selects tests.
.PHONY: test-postgres
test-postgres: ## Test: test real PostgreSQL clients, and compare with PostgreSQL
	@ISOTHERM_BIN=$(TESTED_BIN) scripts/test-postgres.sh all $(SELECTED)

# Shows that the checks can fail. First the tests of `make test` in which a cluster breaks an invariant, then every broken
# rule in simulated clusters, and every fault switch that names a test (jepsen-like-tests/README.md).
# With FAULT and TEST, it only runs that test with that switch on, and the test must fail.
negative-controls: export ISOTHERM_FAULTS_BIN = $(TEST_DIR)/examples/isotherm-faults
negative-controls: test-binary tools ## Faults: show that the checks can fail
ifeq ($(FAULT),)
	ISOTHERM_BIN=$(TEST_BIN) $(CARGO) nextest run $(TESTS) \
	  -E 'test(/^negative_controls::|lying_disks|at_different_times|(^|::)without_/)'
	@SEEDS_BIN=$(TEST_DIR)/seeds scripts/negative-controls.sh
else
	ISOTHERM_BIN=$$ISOTHERM_FAULTS_BIN ISOTHERM_FAULT_$(FAULT)=1 $(CARGO) nextest run $(TESTS) -E 'test($(TEST))'
endif

# Lets libFuzzer run the decoders and parsers, or one TARGET of them, on damaged inputs for SECONDS each. The build
# has coverage counters and a target directory of its own (scripts/fuzz.sh).
fuzz: deps ## Faults: fuzz the decoders and parsers
	@scripts/fuzz.sh $(SECONDS) $(TARGET)

clean: ## Build: remove what was built
	$(CARGO) clean
