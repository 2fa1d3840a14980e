# Everything a person or a machine runs here. Building needs cargo and a C compiler; the rest needs root and
# Debian's packages, which the targets provide themselves. They enable no service, and remove no package.

CARGO ?= cargo
NAME ?= lab
BENCH = ./tests/runner.sh ./tests/with-programs.sh clients $(CARGO) xtask bench $(if $(DROVER),--drover $(DROVER))

.NOTPARALLEL:

.PHONY: programs-backups programs-bench help build docs package release demo test test-clients test-release test-vm test-arm64 test-affected test-pure check fmt clippy tidy deny advisories bench clean-lab root packages-package packages-demo packages-test packages-clients packages-vm packages-arm64 packages-bench packages-linker

help: ## Show this list
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/  make \1\t\2/p' $(MAKEFILE_LIST) | expand -t 20

build: ## Build the static release binary and print its path
	@$(CARGO) xtask dist

package: packages-package ## Build the Debian package and the container image, and print their paths
	@$(CARGO) xtask package

release: packages-arm64 ## Build the binaries and packages of all platforms with an install script, and print their directory
	@$(CARGO) xtask release

docs: ## Build the manual as a site, with python3 and mdBook from the PATH or conda-forge, and print its path
	@./tests/with-programs.sh docs ./deploy/build-manual.py

demo: root packages-demo ## Show a cluster of five hosts on this machine, and leave it up; with EGRESS=1 it can pull public images
	@$(CARGO) xtask demo --name $(NAME) $(if $(filter-out 0,$(EGRESS)),--egress)

clean-lab: root ## Take down what `make demo` left up
	@"$$($(CARGO) xtask dist --quick)" lab down --name $(NAME)

check: fmt clippy tidy test-pure ## What to run before a commit; no root

test: root packages-test programs-backups ## Run every check and test; needs root
	@$(CARGO) xtask test

test-clients: root packages-test packages-clients ## Test with current docker, buildx, compose and Traefik, from the PATH or conda-forge; needs root
	./tests/with-programs.sh workflows actionlint examples/ci/github/*.yml
	@./tests/runner.sh ./tests/with-programs.sh clients ./tests/with-cadvisor.sh ./tests/current-dockerd.sh $(CARGO) xtask test --clients

test-release: root test-arm64 packages-test programs-backups ## Run the long tests, and those with the previous release and on arm64; needs root
	@FULL_SIZE=1 ./tests/previous-release.sh ./tests/current-dockerd.sh $(CARGO) xtask test --release
	CARGO_INCREMENTAL=0 $(CARGO) test --locked --config crates/dev/simulation/profile.toml -p simulation long_runs:: -- --test-threads=1
	FULL_SIZE=1 $(CARGO) xtask test --only zero_downtime:: upgrade::upgrade_and_rollback
	PROPTEST_CASES=1024 $(CARGO) test --locked -p testkit --test stages invariants_hold_for_any_sequence
	RELEASE_SEEDS=0..2000 $(CARGO) test --locked -p control --test verbs release_model
	@./tests/minimal-root.sh bookworm
	@./tests/minimal-root.sh trixie

test-vm: root packages-vm ## Test the package in an emulated machine with systemd and cgroup v2; needs root
	@$(CARGO) xtask vm --release

test-arm64: packages-arm64 ## Build for arm64, and run the pure tests under qemu-user
	@CARGO="$(CARGO)" ./deploy/with-toolchain.sh aarch64-unknown-linux-gnu ./tests/arm64.sh model store orchestrator allocator scheduler diagnosis authorization wire engine-json privilege

test-affected: root packages-test programs-backups ## Run the tests that a change in CRATE can make fail; needs root
	@$(CARGO) xtask test --affected-by $(CRATE)

bench: root programs-bench ## Compare with Docker, Nomad, etcd, HAProxy, nginx, Caddy and restic on this machine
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
	@$(BENCH) remote
	@$(BENCH) monitoring

# tidy also needs the entries of deny.toml for other platforms and for tests, which cargo-deny does not see.
deny: ## Check bans, licences and sources of dependencies, with cargo-deny from the PATH or conda-forge
	@./tests/with-programs.sh deny cargo-deny --locked check --allow unmatched-skip --allow unnecessary-skip bans licenses sources

advisories: ## Check dependencies against the RustSec database, which it downloads
	@./tests/with-programs.sh deny cargo-deny --locked check advisories

fmt:
	$(CARGO) fmt --all --check

clippy:
	$(CARGO) clippy --locked --workspace --all-targets -- -D warnings

tidy:
	@$(CARGO) xtask tidy

# Decisions only: no kernel, no network, no root.
test-pure:
	$(CARGO) test --locked --quiet -p model -p store -p orchestrator -p allocator -p scheduler -p diagnosis -p authorization -p provision -p testkit -p wire -p engine-json

root:
	@test "$$(id -u)" = 0 || { echo "error: this makes network namespaces, mounts and containers, which only root may: run it as root" >&2; exit 1; }

# deploy/packages.txt lists the packages of each set.
packages-package packages-demo packages-test packages-clients packages-vm packages-arm64 packages-bench packages-linker:
	@./deploy/packages.sh $(@:packages-%=%)

# crates/dev/xtask/test-build.toml selects this linker.
ifeq ($(shell uname -m),aarch64)
packages-demo packages-test: packages-linker
endif

# Debian 12 has a restic that is too old, and an rclone without an S3 server.
programs-backups:
	@./tests/with-programs.sh backups true

programs-bench: packages-bench programs-backups
	@./tests/with-programs.sh clients ./tests/with-programs.sh nomad ./tests/current-dockerd.sh true
