# The entry points of this repository. They build as the user, and call sudo for labs and packages; a few need root.
# They provide the Debian packages that they need, but enable no service and remove no package.

CARGO ?= cargo
NAME ?= lab
PREFIX ?= /usr/local
SUDO = $(if $(filter 0,$(shell id -u)),,sudo)
DEMO_BINARY = $(or $(CARGO_TARGET_DIR),target)/$(shell uname -m)-unknown-linux-gnu/debug/drover
BENCH = ./tests/runner.sh ./tests/scripts/with-programs.sh clients $(CARGO) xtask bench $(if $(DROVER),--drover $(DROVER))
PACKAGES = $(addprefix packages-,package demo test clients vm arm64 bench)
REQUIREMENTS = $(addprefix requirements-,build optimized release lab)

# They would replace the flags of .cargo/config.toml.
unexport RUSTFLAGS CARGO_ENCODED_RUSTFLAGS

.NOTPARALLEL:

.PHONY: help demo shell clean-lab build install package release docs bench deny advisories
.PHONY: test test-all test-system test-web test-clients test-release test-vm test-arm64 check fmt clippy tidy
.PHONY: root programs-backups programs-secrets programs-bench $(PACKAGES) $(REQUIREMENTS)

help: ## Show this list
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 22

demo: requirements-build requirements-lab ## Show a cluster of five hosts on this machine, and leave it up; with EGRESS=1 it can pull public images
	@$(CARGO) xtask demo --name $(NAME) $(if $(filter-out 0,$(EGRESS)),--egress)

# The status of a shell is that of the user's last command, which is no error of make.
shell: ## Open a shell on a manager of the demo
	@test -x "$(DEMO_BINARY)" || { echo 'error: run `make demo` first' >&2; exit 1; }
	@$(SUDO) "$(DEMO_BINARY)" lab exec --name $(NAME) m1 -- sh -c 'bash || true'

clean-lab: ## Take down what `make demo` left up
	@test -x "$(DEMO_BINARY)" || $(CARGO) xtask dist --quick
	@$(SUDO) "$(DEMO_BINARY)" lab down --name $(NAME)

test: requirements-build ## Test decisions and formats, run the simulation and, where labs work, a few end-to-end tests
	@$(CARGO) xtask test $(if $(filter test-all,$(MAKECMDGOALS)),--require-labs)

check: fmt tidy clippy ## Check the format, the rules of the repository and the lints

test-all: requirements-lab packages-test programs-backups programs-secrets fmt test test-web test-system ## Run `make test`, and the tests that need root or outside programs

test-system: requirements-build requirements-lab packages-test programs-backups programs-secrets
	@$(CARGO) xtask test --suite system

# The web interface is written in JavaScript, with types in its comments.
test-web: packages-test
	cd crates/daemon/web-ui && tsc --project . && node --test

test-clients: requirements-build requirements-lab packages-test packages-clients ## Test with current docker, buildx, compose and Traefik, from the PATH or conda-forge
	./tests/scripts/with-programs.sh workflows actionlint examples/ci/github/*.yml
	@./tests/runner.sh ./tests/scripts/with-programs.sh clients ./tests/scripts/with-cadvisor.sh ./tests/scripts/current-dockerd.sh $(CARGO) xtask test --suite clients

test-release: root test-arm64 packages-test programs-backups programs-secrets ## Run the long tests, and those with the previous release and on arm64; needs root
	@FULL_SIZE=1 ./tests/scripts/previous-release.sh ./tests/scripts/current-dockerd.sh $(CARGO) xtask test --suite release
	CARGO_INCREMENTAL=0 $(CARGO) test --locked --config crates/dev/simulation/profile.toml -p simulation --test long_runs -- --test-threads=1
	CARGO="$(CARGO)" ./tests/scripts/mutations.sh
	FULL_SIZE=1 $(CARGO) xtask test --only zero_downtime::
	PROPTEST_CASES=1024 $(CARGO) test --locked -p testkit --test stages invariants_hold_for_any_sequence
	RELEASE_SEEDS=0..2000 $(CARGO) test --locked -p control --test verbs release_model
	@./tests/scripts/minimal-root.sh bookworm
	@./tests/scripts/minimal-root.sh trixie

test-vm: root packages-vm ## Test the package in an emulated machine with systemd and cgroup v2; needs root
	@$(CARGO) xtask vm --release
	@$(CARGO) xtask vm --release --suite trixie --memory 1G tests/vm/small-server.sh

test-arm64: packages-arm64 ## Build for arm64, and run the pure tests under qemu-user
	@CARGO="$(CARGO)" ./deploy/with-toolchain.sh aarch64-unknown-linux-gnu ./tests/scripts/arm64.sh model store orchestrator allocator scheduler diagnosis authorization wire engine-json privilege

build: requirements-optimized ## Build the optimized static binary and print its path
	@$(CARGO) xtask dist

install: requirements-optimized ## Build that binary, and install it as PREFIX/bin/drover; the default is /usr/local
	@mkdir -p $(PREFIX)/bin 2>/dev/null && test -w $(PREFIX)/bin || $(SUDO) true || \
	{ echo 'error: $(PREFIX)/bin needs root: run `make install PREFIX=~/.local`' >&2; exit 1; }
	@binary=$$($(CARGO) xtask dist) && \
	{ install -D "$$binary" $(PREFIX)/bin/drover 2>/dev/null || $(SUDO) install -D "$$binary" $(PREFIX)/bin/drover; }
	@echo "Installed $(PREFIX)/bin/drover"

package: requirements-optimized packages-package ## Build the Debian package and the container image, and print their paths
	@$(CARGO) xtask package

release: requirements-release packages-arm64 ## Build the binaries and packages of all platforms with an install script, and print their directory
	@$(CARGO) xtask release

docs: ## Build the manual as a site, with python3 and mdBook from the PATH or conda-forge, and print its path
	@./tests/scripts/with-programs.sh docs ./deploy/build-manual.py

bench: root programs-bench ## Compare with Docker, Nomad, etcd, HAProxy, nginx, Caddy and restic on this machine; needs root
	@$(BENCH) start $(if $(CHART),--chart $(CHART))
	@$(BENCH) container
	@$(BENCH) build
	@$(BENCH) stack
	@$(BENCH) deploy
	@$(BENCH) import
	@$(BENCH) api
	@$(BENCH) raft
	@$(BENCH) net
	@$(BENCH) routes
	@$(BENCH) routes --kind published --services 10,4800
	@$(BENCH) spike
	@$(BENCH) cluster
	@$(BENCH) scale
	@$(BENCH) storm
	@$(BENCH) distribution
	@$(BENCH) backup
	@$(BENCH) failover
	@$(BENCH) remote
	@$(BENCH) monitoring

# tidy also needs the entries of deny.toml for other platforms and for tests, which cargo-deny does not see.
deny: ## Check bans, licences and sources of dependencies, with cargo-deny from the PATH or conda-forge
	@./tests/scripts/with-programs.sh deny cargo-deny --locked check --allow unmatched-skip --allow unnecessary-skip bans licenses sources

advisories: ## Check dependencies against the RustSec database, which it downloads
	@./tests/scripts/with-programs.sh deny cargo-deny --locked check advisories

fmt:
	$(CARGO) fmt --all --check

# --all-targets leaves out the test programs with `test = false`.
clippy:
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings
	$(CARGO) clippy --locked --workspace --test '*' -- -D warnings

tidy:
	@$(CARGO) xtask tidy

$(REQUIREMENTS):
	@./deploy/check-requirements.sh $(@:requirements-%=%)

root:
	@test "$$(id -u)" = 0 || { echo "error: this makes network namespaces, mounts and containers, which only root may: run it as root" >&2; exit 1; }

# deploy/packages.txt lists the packages of each set.
$(PACKAGES):
	@./deploy/packages.sh $(@:packages-%=%)

# Debian 12 has a restic that is too old, and an rclone without an S3 server.
programs-backups:
	@./tests/scripts/with-programs.sh backups true

# Debian has no SOPS, which a recipe of the manual uses.
programs-secrets:
	@./tests/scripts/with-programs.sh secrets true

programs-bench: packages-bench programs-backups
	@./tests/scripts/with-programs.sh clients ./tests/scripts/with-programs.sh nomad ./tests/scripts/current-dockerd.sh true
