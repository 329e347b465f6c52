# Three commands from a fresh clone: `make demo`, `make lab`, `make test`. run.py sets up what each needs in .venv.
VENV := .venv
BIN := $(VENV)/bin
# The Python of an existing environment, or else the first that is new enough; one that can create environments is preferred.
ifndef PYTHON
PYTHON := $(shell for modules in sys,venv,ensurepip sys; do for p in $(BIN)/python python3 python3.15 python3.14 python3.13 python3.12 python3.11; do \
  $$p -c "import $$modules; sys.exit(sys.version_info < (3, 11))" >/dev/null 2>&1 && { command -v $$p; exit; }; done; done)
endif
RUN = $(or $(PYTHON),$(error GoStore needs Python 3.11 or later: install it, or run make PYTHON=/path/to/python3)) run.py
# One worker more than the usual two cores, because many tests wait for real processes.
WORKERS ?= 3
# The plugins of tests/selection. EVERY=4 runs a quarter of the tests, and TURN says which quarter. .ci/run sets LEDGER.
EVERY ?= 1
SAMPLED = -p tests.selection.rotation --one-in=$(EVERY) --turn=$(or $(TURN),0)
TIMED = -p tests.selection.time_limit $(if $(MINUTES),--minutes=$(MINUTES))
RECORDED = $(TIMED) -p tests.selection.ledger $(if $(LEDGER),--ledger=$(LEDGER))
# Where CI keeps no ledger, the first failure ends the run, because a stop at the time limit would hide it.
# The plugin keeps that stop itself from failing a test.
FAIL_FAST = $(if $(LEDGER),--exitfirst -p tests.selection.time_limit)
# The plugin for notebooks takes seconds to load, so only NBVAL has it.
PYTEST := PYTHONDONTWRITEBYTECODE= $(BIN)/pytest -p no:nbval
KERNEL_SOCKETS := -p tests.support.kernel_sockets
WITH_NOTEBOOKS := -n $(WORKERS) --dist loadfile --no-loadscope-reorder --nbval --nbval-current-env --nbval-cell-timeout 500 \
  $(KERNEL_SOCKETS)
NBVAL = PYTHONDONTWRITEBYTECODE= $(BIN)/pytest $(WITH_NOTEBOOKS) $(RECORDED)

SETUPS := setup-core setup-test setup-dev setup-docs setup-mutation
.PHONY: help demo lab check rotation record setup-npm test test-all test-rest docs pictures lint types front-end platform-types windows windows-smoke macos macos-smoke spawn \
  pythons slow sweeps notebooks tab try-site try-tab bench kills soak mutation lock ledger-summary clean $(SETUPS)

help:
	@echo 'make demo      store a real directory tree in five processes, kill one, read everything back'
	@echo 'make lab       open JupyterLab with the notebooks and labs (in a container: make lab ARGS="--ip=0.0.0.0")'
	@echo 'make test      a short test of every package, real processes, the browser, a lab and notebooks'
	@echo 'make check     the tests of what you have changed, cheapest first, for five minutes (MINUTES=5 BASE=COMMIT FILES=... TESTS=...)'
	@echo 'make record    run tests and note the functions that they execute, for make check (TESTS=tests/sim; all take hours; resumes)'
	@echo 'make test-all  that, the linter, the type check and all other tests but the slow ones'
	@echo 'make slow      the slow tests: every planted bug, real nodes killed under load, the other notebooks'
	@echo 'make sweeps    the long sweeps over seeds, which no other target runs (TESTS=tests/sim; all take about two CPU hours)'
	@echo 'make front-end ESLint, the type check and the unit tests of the JavaScript modules (needs npm)'
	@echo 'make docs      the documentation as a website, in build/site'
	@echo 'make pictures  draw the pictures of the manual and the labs again (needs Chromium and an idle machine; ONLY=PATH)'
	@echo 'make tab       the course as static files that run in a browser, in build/tab: nothing to install for students'
	@echo 'make pythons   the core tests on every other installed Python from 3.11 on, and on the newest of conda-forge'
	@echo 'make windows   the main features and the core tests on a Windows Python under Wine (installs 2 GB; windows-smoke: a part)'
	@echo 'make macos     the same under an imitation of macOS (macos-smoke: a part)'
	@echo 'make spawn     the tests of real processes, with nodes started as on Windows and macOS (SAMPLE=10: every tenth)'
	@echo 'make kills     kill -9 on real clusters under load (ROUNDS=200)'
	@echo 'make bench     the launch benchmark against dask'
	@echo 'make soak      simulated runs with random faults on all CPUs; resumes where it stopped (SEEDS=1000 SECONDS=30)'
	@echo 'make mutation  mutants of the pure cores: writes build/reports/mutation.md (an hour of one core; resumes where it stopped)'

setup-npm: $(if $(shell command -v npm),$(VENV)/.tab $(VENV)/.hub $(VENV)/.front-end)

$(SETUPS): setup-%:
	@$(RUN) setup $*

demo:
	$(RUN) demo $(ARGS)

lab:
	$(RUN) lab $(ARGS)

QUICK := $(shell cat tests/quick_tests.txt)

# ALSO names further test files.
test: setup-test
	$(NBVAL) -m 'not slow' $(ALSO) $(QUICK)

# TESTS narrows the next three targets to some folders or files, and ARGS goes to pytest.
TESTS ?= tests $(wildcard notebooks/*.ipynb labs/*/*.ipynb)
check: MINUTES ?= 5
check: setup-dev
	@$(NBVAL) -q -p tests.selection.plugin \
	  $(if $(FILES),$(addprefix --changed=,$(FILES)),--since=$(or $(BASE),branch)) $(ARGS) $(TESTS)

rotation: setup-dev setup-npm
	@$(NBVAL) -q $(SAMPLED) $(ARGS) $(TESTS)

record: setup-dev setup-npm
	@.ci/record $(WITH_NOTEBOOKS) $(ARGS) $(TESTS)

test-all: test
	@$(SUBMAKE) test-rest

# The type check and the linter run beside the tests, which often wait for processes. Their errors are printed at once, and make
# the target fail at the end. The first command of pytest caches its compiled test modules, which saves each worker the work.
# The alias keeps `make -n` from running the tests: it executes every line of a recipe that names the variable MAKE.
SUBMAKE := $(MAKE) --no-print-directory
test-rest: setup-dev
	@$(PYTEST) --collect-only --quiet tests >$(VENV)/collected.log || { cat $(VENV)/collected.log; exit 1; }
	@{ nice $(SUBMAKE) types lint >$(VENV)/checked.log 2>&1 || { cat $(VENV)/checked.log; exit 1; }; } & checked=$$!; \
	$(NBVAL) -m 'not slow' tests $(SHORT) $(addprefix --deselect=,$(QUICK)); tested=$$?; \
	wait $$checked || { echo 'The type check or the linter has found errors: run make types lint'; exit 1; }; exit $$tested

lint: setup-dev
	$(BIN)/ruff check .
	$(BIN)/ruff format --check .
	$(BIN)/lint-imports
	$(BIN)/vulture || { echo 'Delete what is unused. Names that only users, tests or libraries call belong under [tool.vulture] in pyproject.toml.'; exit 1; }

types: setup-dev
	$(BIN)/mypy
	$(BIN)/mypy .ci/piped.py

FRONT_END := $(VENV)/front-end
front-end: $(VENV)/.front-end
	$(FRONT_END)/node_modules/.bin/eslint --config $(FRONT_END)/eslint.config.js gostore/viz/static/modules tests/front_end
	$(FRONT_END)/node_modules/.bin/tsc --project tests/front_end
	node --test tests/front_end/*.test.js

# The slow browser tests take axe-core from here.
$(VENV)/.front-end: $(addprefix tests/front_end/,package.json package-lock.json eslint.config.js) | setup-core
	@command -v npm >/dev/null || { echo 'This needs npm. Debian and Ubuntu: sudo apt install npm; then run make again.'; exit 1; }
	@mkdir -p $(FRONT_END); cp $^ $(FRONT_END)
	@npm ci --prefix $(FRONT_END) --no-audit --no-fund --silent
	@touch $@

# Each platform needs its own cache, or the runs would invalidate each other's.
platform-types: setup-dev
	$(BIN)/mypy --platform win32 --cache-dir .mypy_cache/win32
	$(BIN)/mypy --platform darwin --cache-dir .mypy_cache/darwin

# Other systems: see docs/start/platforms.md. .ci/wine installs what is missing, or says what to install.
PORTABLE = -m pytest -p no:cacheprovider $(FAIL_FAST) $(SAMPLED) $(KERNEL_SOCKETS) @tests/platforms/portable_tests.txt
SMOKE := -m pytest -p no:cacheprovider -p no:nbval $(FAIL_FAST) -m smoke $(filter-out %/test_across_systems.py,$(wildcard tests/platforms/test_*.py))
ACROSS := $(PYTEST) $(FAIL_FAST) tests/platforms/test_across_systems.py
MACOS := PYTHONDONTWRITEBYTECODE= $(BIN)/python -m tests.platforms.macos
windows windows-smoke macos macos-smoke: export PLATFORMS = 1

windows: setup-dev
	.ci/wine $(PORTABLE)
	$(ACROSS) $(SAMPLED) -k windows

windows-smoke: setup-dev
	.ci/wine $(SMOKE)
	$(ACROSS) -k windows -m smoke

macos: setup-dev
	$(MACOS) $(PORTABLE)
	$(ACROSS) $(SAMPLED) -k 'macos and not windows'

macos-smoke: setup-dev
	$(MACOS) $(SMOKE)

spawn: EVERY := $(or $(SAMPLE),$(EVERY))
spawn: setup-dev
	GOSTORE_START=spawn $(PYTEST) $(FAIL_FAST) $(SAMPLED) $(KERNEL_SOCKETS) -n $(WORKERS) --dist loadfile \
	  -m 'processes and not slow and not browser' --ignore=tests/platforms tests

docs: setup-docs $(if $(shell command -v npm),tab)
	$(BIN)/sphinx-build --fail-on-warning --keep-going --quiet -b html docs build/site
	@rm -rf build/site/tab; test ! -d build/tab || cp -r build/tab build/site/tab
	@echo 'The site is in build/site/index.html'

pictures: setup-dev
	$(BIN)/python -m docs.pictures $(ONLY)

# PYODIDE: a folder with Pyodide's own distribution, for the packages that PyPI does not have.
tab: $(VENV)/.lite
	$(BIN)/python docs/tab/build.py $(VENV)/tab build/tab $(PYODIDE)

# The built site: links and anchors, no other hosts, the search, and the landing page.
try-site: setup-dev docs
	$(PYTEST) $(RECORDED) -n0 tests/browser/on_the_website.py

# Tests the browser course: a student's workflow, crashes, and three labs (all with ALL=1). Prints the download size.
try-tab: setup-dev tab try-site
	$(PYTEST) $(RECORDED) $(SAMPLED) -n0 -rP $(if $(ALL),,-m 'not slow') tests/browser/in_a_tab*.py

pythons: setup-core
	.ci/pythons

slow: setup-dev setup-npm
	$(NBVAL) $(SAMPLED) $(LATER)
	$(PYTEST) $(RECORDED) $(SAMPLED) -n $(WORKERS) --dist loadfile --no-loadscope-reorder -m slow tests

# On a slow or busy machine, the longest sweeps exceed the usual timeout of a test.
sweeps: TESTS = tests
sweeps: setup-dev
	$(PYTEST) $(RECORDED) $(SAMPLED) -n $(WORKERS) --dist loadfile --timeout=1800 -m sweep $(ARGS) $(TESTS)

# `make test-all` runs two of the labs' notebooks, which have the same cells; `make slow` the others, the published experiments,
# and the notebooks that take longest.
LATER := $(wildcard notebooks/0[2359]_*.ipynb notebooks/1[3-9]_*.ipynb notebooks/2[1235897]_*.ipynb notebooks/3[02-6]_*.ipynb) \
  $(filter-out labs/02_% labs/07_%,$(wildcard labs/*/*.ipynb))
SHORT := $(filter-out $(LATER),$(wildcard notebooks/*.ipynb labs/*/*.ipynb))

notebooks: setup-dev
	$(NBVAL) $(SHORT)

bench: setup-dev
	$(BIN)/gostore bench launch --vs dask $(ARGS)

ROUNDS ?= 200

kills: setup-core
	$(BIN)/python tests/launch/kills.py --rounds $(ROUNDS)

SEEDS ?= 1000
SECONDS ?= 30
FAULTS ?= full
NODES ?= 5
SHARDS ?= 16

soak: setup-core
	$(BIN)/gostore sim --seed 1 --seeds $(SEEDS) --seconds $(SECONDS) --faults $(FAULTS) --nodes $(NODES) --shards $(SHARDS) --leases --failover --jobs 0 --tally .soak/tally.jsonl --shrink 0
	$(BIN)/python tests/power/soaked.py

mutation: setup-mutation
	nice -n 10 $(BIN)/python tests/mutation/run.py --json $(ARGS)

# Pyodide and its libraries, for the browser course and for the tests that run it under Node.js.
$(VENV)/.tab: docs/tab/package-lock.json docs/tab/wheels.txt | setup-core
	@command -v npm >/dev/null || { echo 'This needs npm. Debian and Ubuntu: sudo apt install npm; then run make again.'; exit 1; }
	@echo 'Installing Python for browsers into $(VENV)/tab (about 40 MB)'
	@rm -rf $(VENV)/tab/wheels; mkdir -p $(VENV)/tab; cp docs/tab/package.json docs/tab/package-lock.json $(VENV)/tab
	@npm ci --prefix $(VENV)/tab --no-audit --no-fund --silent
	@$(BIN)/python -m pip download --quiet --disable-pip-version-check --no-deps --only-binary :all: --python-version 3.14 \
	  --implementation cp --abi cp314 --abi none --platform pyemscripten_2026_0_wasm32 --platform any \
	  --dest $(VENV)/tab/wheels --requirement docs/tab/wheels.txt
	@touch $@

$(VENV)/.hub: Makefile | setup-core
	@echo 'Installing the proxy of JupyterHub into $(VENV)/hub'
	@npm install --prefix $(VENV)/hub --no-audit --no-fund --silent configurable-http-proxy@5.3.0
	@touch $@

# JupyterLite gets a separate environment, because it would change the JupyterLab of the main one.
$(VENV)/.lite: docs/tab/tools.txt $(VENV)/.tab
	@echo 'Installing JupyterLite into $(VENV)/tab/lite'
	@$(BIN)/python -m venv --clear $(VENV)/tab/lite
	@$(VENV)/tab/lite/bin/python -m pip install --quiet --disable-pip-version-check --no-deps --requirement docs/tab/tools.txt
	@touch $@

# Compares the ledger of .ci/run with all tests and notebook cells.
ledger-summary: setup-dev
	$(BIN)/pytest $(RECORDED) --collect-only --nbval tests $(SHORT) $(LATER) \
	  -o python_files='test_*.py on_the_website.py in_a_tab*.py' >$(VENV)/collected.log || \
	  { tail -n 40 $(VENV)/collected.log; exit 1; }
	cat $(LEDGER).summary

# The versions that CI installs. Run this after a change to the dependencies; ARGS=--upgrade takes the newest versions.
lock: setup-core
	$(BIN)/uv pip compile --quiet --universal --all-extras --no-header --no-annotate --python-version 3.11 \
	  --output-file .ci/requirements.lock pyproject.toml $(ARGS)

clean:
	rm -rf $(VENV) .venv-pythons .venv-record .venv-wine build dist .pytest_cache .mypy_cache .ruff_cache .hypothesis .mutation
