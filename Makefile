# What people type. Everything real is in meson.build and tools/.
#
#   make run      installs what is missing, builds the agent, runs it on the embedded store (gRPC 50051, HTTP 8080)
#   make test     installs, builds and tests what a change may break, within minutes; the last line counts the tests
#   make test-all everything: also ASan+UBSan and TSan builds, long simulation, chaos, clang-tidy, cppcheck
#   make build    the programs in build/, optimised
#   make lint     format, include directions, clang-tidy, cppcheck, manual pages, stale documents
#   make format   lays out all C files
#   make docs     generates docs/{api,configuration,metrics,errors}.md and the lists in docs/man from their tables
#   make bench    installs and runs the benchmarks beside nginx; prints one table
#   make fuzz     fuzzes every target for FUZZ_SECONDS (60) each
#   make chaos    real servers, agents and clients under faults for CHAOS_SECONDS (1200), from CHAOS_SEED (random)
#   make crowd    50 processes with libelection compete under faults for CROWD_SECONDS (1200), from CROWD_SEED (random)
#   make sim      the simulations over SIM_SEEDS (100000) seeds, that of sessions over a tenth of them
#   make install  programs, library, systemd's unit, manual pages and documents, into DESTDIR/PREFIX (/usr/local)
#   make uninstall  removes what the last `make install` from this checkout has put there
#   make deb      Debian packages of the last commit, in build/deb
#   make dist     its source tarball, which builds without git, in build/dist
#   make clean    removes build/ and build-*/

SHELL        := /bin/bash
BUILD        := build
RELEASE      := -Dbuildtype=release -Ddebug=true
PREFIX       ?= /usr/local
FUZZ_SECONDS ?= 60
SIM_SEEDS    ?= 100000
CHAOS_SECONDS ?= 1200
CROWD_SECONDS ?= 1200
PYTHON       := /usr/bin/python3

.PHONY: run test test-all build lint format docs bench fuzz sim chaos crowd install uninstall deb dist clean deps deps-test deps-all

run: deps
	@BUILD_TARGETS=election-agent tools/build.sh $(BUILD) $(RELEASE)
	@EA_ENV=$${EA_ENV:-development} EA_KUBE_ENABLE=$${EA_KUBE_ENABLE:-false} exec ./$(BUILD)/election-agent $(ARGS)

test: deps-test
	@$(PYTHON) tools/test.py $(TEST_ARGS)

test-all: deps-all
	@$(PYTHON) tools/test.py --all $(TEST_ARGS)

build: deps
	@tools/build.sh $(BUILD) $(RELEASE)

deps:
	@tools/deps.sh build

deps-test:
	@tools/deps.sh build test

deps-all:
	@tools/deps.sh build test all

lint: deps-all
	@tools/lint.sh

format:
	@clang-format -i $$(git ls-files '*.c' '*.h' '*.cpp')

docs: build
	@./$(BUILD)/gen_docs docs
	@./$(BUILD)/gen_docs_electctl docs
	@tools/gen_docs_api.py

bench: build
	@tools/deps.sh test all
	@$(PYTHON) bench/run.py $(BENCH_ARGS)

fuzz: deps-all
	@tools/fuzz.sh $(FUZZ_SECONDS)

sim: build
	@./$(BUILD)/tests/sim/sim --seeds $(SIM_SEEDS)
	@./$(BUILD)/tests/sim/quorum/qsim --seeds $(SIM_SEEDS)
	@./$(BUILD)/tests/sim/session/ssim --seeds $$(($(SIM_SEEDS) / 10 + 1))

chaos: build
	@tools/deps.sh test
	@$(PYTHON) tests/chaos/run.py --seconds $(CHAOS_SECONDS) $(if $(CHAOS_SEED),--seed $(CHAOS_SEED)) $(CHAOS_ARGS)

crowd: build
	@tools/deps.sh test
	@$(PYTHON) tests/chaos/crowd.py --seconds $(CROWD_SECONDS) $(if $(CROWD_SEED),--seed $(CROWD_SEED)) $(CROWD_ARGS)

install: deps
	@BUILD_TARGETS=installed tools/build.sh $(BUILD) $(RELEASE)
	@tools/install.sh $(BUILD) $(abspath $(PREFIX)) $(if $(DESTDIR),$(abspath $(DESTDIR)))
	@[ "$$(id -u)" != 0 ] || chown -R --reference=. $(BUILD) # after sudo, its owner must be able to build again

uninstall:
	@tools/install.sh --undo $(BUILD)

deb:
	@tools/deps.sh build deb
	@tools/deb.sh $(BUILD)/deb

dist:
	@tools/dist.sh $(BUILD)/dist

clean:
	@rm -rf build build-*
