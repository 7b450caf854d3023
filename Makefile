# SPDX-License-Identifier: Apache-2.0
# A front end for scripts/setup, CMake and tests/run.py. Every target installs what it needs.
#
#   make               build the programs into build/bin
#   make install       install them with services and man pages: PREFIX=/usr/local DESTDIR=
#   make deb           a Debian package, in build
#   make dist          an archive that needs only glibc, in build/dist
#   make image         a container image: IMAGE=tidegate:latest BASE_IMAGE=debian:12-slim
#                      ENGINE=docker, podman or buildah; ARCHIVE=FILE uses that instead of compiling
#   make demo          start a local cluster and run a guided tour
#   make playground    leave a cluster with the demo data running, for the web console
#   make check         C unit tests only
#   make test          one build and the fast tests; needs no privileges
#   make ci            the rest of CI (root); STAGES="lint asan" selects stages
#   make test-engines  Flink, Spark, Kafka Connect and client recipes; ARGS="-k spark" selects
#   make test-clients  released drivers, ORMs and tools with their defaults; ARGS="-k dbt" selects
#   make test-lake     pyiceberg, DuckDB, ClickHouse and Spark read exports, with kills; the Parquet corpus
#   make test-sources  load jobs against a real Kafka broker and S3 server, with kills
#   make test-upgrade  build the previous release, and upgrade a cluster from it under load
#   make docs          build the documentation as a site, in build/docs/site; fails on a broken link
#   make reference     regenerate the pages of options, commands and metrics from the programs
#   make format        format the C and Python sources
#   make bench         benchmarks
#   make clean         remove the builds, keeping dependencies; distclean removes those too
#
# Longer runs (ARGS=--help lists the options of chaos, failover, powercut and mutants):
#
#   make bench-peers   compare with other systems, update docs/operate/performance.md; ARGS=--help
#   make bench-growth  CPU and memory as the cluster and its work grow; likewise
#   make bench-aging   a cluster as it ages: LOADS=100000 CLEAN_LOADS=200000 TRANSACTIONS=1000000
#   make tsan          tests under ThreadSanitizer
#   make simulate      deterministic cluster simulation: SEEDS=1000, or SEEDS=7-7 for one seed
#   make chaos         random faults under load (root): MINUTES=10 SEED=1
#   make failover      commit latency after a leader crash: KILLS=200
#   make powercut      power cuts on loop devices (root): CUTS=20
#   make failpoints    a kill at each failpoint: FAILPOINT_KILLS=200
#   make sweep         fail the n-th allocation, write or sync: POINTS=30, sites or all
#   make fuzz          all parsers and decoders: EXECS=1000000 ONLY=csv
#   make mutants       check that the tests catch deliberately injected bugs
#   make test-bare     setup and demo in a minimal Debian chroot (root)
#   make test-package  install the package and load into it in Debian 12 and 13 chroots (root)
#   make test-dist     the same for the archive
#   make test-containers  run the image and the Helm chart under podman (root)

JOBS ?= $(shell nproc)
# Stages that mostly wait come first, while the later ones are built. Chaos needs an idle machine.
STAGES ?= slow browser privileged flink failpoints lint clang fuzz asan chaos
PREFIX ?= /usr/local
MINUTES ?= 2
KILLS ?= 200
CUTS ?= 20
POINTS ?= 30
EXECS ?= 100000000
export JOBS

CONFIGURE = cmake -S . -B build -G Ninja $(CMAKE_FLAGS)
NINJA = ninja -C build -j $(JOBS)
VENV = build/venv/bin
PYTHON = $(VENV)/python

.PHONY: all setup setup-test setup-ci rigs demo playground check test ci test-engines format bench clean \
	bench-aging distclean tsan simulate chaos failover powercut failpoints sweep fuzz mutants test-bare
.PHONY: install deb dist image test-package test-dist test-sources test-upgrade bench-peers bench-growth
.NOTPARALLEL:
.SILENT:

all: setup
	$(CONFIGURE)
	$(NINJA) programs

install: all
	scripts/setup install
	umask 022 && cmake --install build --prefix "$(PREFIX)"

deb: all
	scripts/setup package
	rm -f build/tidegate_*.deb
	umask 022 && cd build && cpack

dist: all
	scripts/setup dist
	packaging/dist.py build

image:
	scripts/build-image

setup:
	scripts/setup build

setup-test:
	scripts/setup build demo test

setup-ci:
	scripts/setup build demo test ci

rigs: setup-ci all
	$(NINJA) python_test_deps

demo: all
	scripts/setup demo
	[ ! -x build/bin/tidegate-parquet ] || scripts/build-libraries --clickhouse || \
	    echo "setup: continuing without ClickHouse"
	scripts/demo

playground: all
	scripts/setup demo
	scripts/playground

check: setup-test
	$(PYTHON) tests/run.py unit

test: setup-test
	$(PYTHON) tests/run.py test

ci: setup-ci
	scripts/setup java lint
	$(PYTHON) tests/run.py --strict $(STAGES)

test-engines: setup-test all
	scripts/setup java engines
	$(PYTHON) -m pytest tests/engines $(ARGS)

.PHONY: test-clients
test-clients: all
	scripts/setup java clients
	$${TIDEGATE_DEPS:-build/deps}/clients/libraries/bin/python -m pytest tests/clients $(ARGS)

test-sources: setup-test all
	scripts/setup java sources
	$(PYTHON) -m pytest tests/sources $(ARGS)

.PHONY: test-lake
test-lake: all
	scripts/setup java lake
	$${TIDEGATE_DEPS:-build/deps}/lake/venv/bin/python -m pytest tests/lake $(ARGS)

test-upgrade: setup-test all
	$(PYTHON) -m pytest tests/upgrade $(ARGS)

.PHONY: docs reference
docs:
	scripts/setup docs
	build/docs/venv/bin/mkdocs build
	echo "To read and search it: build/docs/venv/bin/mkdocs serve"

reference: setup-test all
	$(PYTHON) tests/lib/reference_pages.py

format: setup-test
	find common coordinator participant client tests bench cmake \( -name '*.[ch]' -o -name '*.cc' \) \
	    -exec $(VENV)/clang-format -i {} +
	$(VENV)/ruff check --quiet --select I --fix
	$(VENV)/ruff format --quiet

bench-aging: BENCH_ARGS = aging "$(LOADS)" "$(CLEAN_LOADS)" "$(TRANSACTIONS)"
bench bench-aging:
	scripts/setup build demo plot
	$(CONFIGURE) -DBENCH=ON
	$(NINJA) programs bench
	TIDEGATE_BIN=$${TIDEGATE_BIN:-$(CURDIR)/build/bin} bench/run $(BENCH_ARGS)

bench-peers: GROUPS = peers
bench-peers: REPORT_PYTHON = $${TIDEGATE_DEPS:-build/deps}/peers/venv/bin/python
bench-growth: REPORT_PYTHON = python3
bench-peers bench-growth:
	scripts/setup build plot $(GROUPS)
	$(CONFIGURE) -DBENCH=ON
	$(NINJA) programs bench
	$(REPORT_PYTHON) bench/report/$(@:bench-%=%).py $(ARGS)

tsan failpoints: setup-ci
	$(PYTHON) tests/run.py $@

simulate: setup-test all
	$(NINJA) test_sim_seeds
	build/bin/tests/test_sim_seeds

chaos: rigs
	$(PYTHON) tests/chaos/chaos.py --features --minutes $(MINUTES) $(if $(SEED),--seed $(SEED)) $(ARGS)

failover: setup-test all
	$(PYTHON) tests/chaos/failover.py --kills $(KILLS) $(ARGS)

powercut: rigs
	$(PYTHON) tests/powercut/powercut.py --features --cuts $(CUTS) --disk-mb 16384 $(ARGS)

sweep: rigs
	$(PYTHON) tests/sweep/sweep.py --target participant --points $(POINTS) $(ARGS)
	$(PYTHON) tests/sweep/sweep.py --target coordinator --points $(POINTS) $(ARGS)
	$(PYTHON) tests/sweep/tool_sweep.py
	$(PYTHON) tests/sweep/kill_at_write.py --points $(patsubst sites,all,$(POINTS))

fuzz: setup-ci
	FUZZ_EXECS=$(EXECS) FUZZ_ONLY=$(ONLY) $(PYTHON) tests/run.py fuzz

mutants: setup-test
	$(PYTHON) tests/mutants/mutants.py $(ARGS)

test-bare:
	scripts/setup bare
	scripts/test-bare

test-package: deb
	scripts/setup bare
	for suite in bookworm trixie; do \
	    scripts/test-bare 'tests/package/install.sh /tmp/*.deb' $$suite build/tidegate_*.deb || exit; \
	done

test-dist: dist
	scripts/setup bare
	for suite in bookworm trixie; do \
	    scripts/test-bare 'tests/package/archive.sh /tmp/*.tar.gz' $$suite build/dist/* || exit; \
	done

.PHONY: test-containers
test-containers: setup-test dist
	scripts/setup bare image containers
	$(PYTHON) tests/containers/run.py $(ARGS)

clean:
	rm -rf build-*
	[ ! -d build ] || find build -mindepth 1 -maxdepth 1 ! -name deps ! -name venv -exec rm -rf {} +

distclean:
	rm -rf build build-*
