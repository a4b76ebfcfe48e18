# RaftKv. `make` alone lists the targets.

SEEDS ?= 1000
GOLDEN_SUITES ?= RaftKv.Raft.Tests RaftKv.Controller.Tests

simulator := artifacts/bin/RaftKv.Simulator/release/RaftKv.Simulator

# For a user who is not root, tests/deps.sh unpacks etcd and Prometheus there.
export PATH := $(PATH):$(CURDIR)/artifacts/tools/usr/bin
export DOTNET_NOLOGO = 1
export DOTNET_CLI_TELEMETRY_OPTOUT = 1

.DEFAULT_GOAL := help
.PHONY: help build up test-quick test test-long stress upgrade-test real-programs sim sim-scheduler etcd-diff golden mutants bench profile jepsen-quick jepsen jepsen-all soak bad-days kill-table microbench console console-test dist dist-test image release deploy-test audit fmt clean

### Everyday work

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z][a-z-]*:.*## / { printf "%-14s %s\n", $$1, $$2 } \
		/^### / { printf "%s%s\n", (groups++ ? "\n" : ""), substr($$0, 5) } \
		/^## / { printf "%-14s %s\n", "", substr($$0, 4) }' $(MAKEFILE_LIST)

up: ## Build and run three nodes in the foreground
## At the first start, SHARDS=8 sets the shard count and SECURE=1 enables TLS and users
	@tests/deps.sh run
	@build/build.sh programs
	@exec bin/shardctl playground $(if $(SHARDS),--shards $(SHARDS)) $(if $(filter-out 0,$(SECURE)),--secure)

build: ## Build everything in Release mode; the programs are in bin/
	@build/build.sh all

jepsen-quick: ## Inject faults into real nodes for one minute, check every response, and write a report; SEED=n repeats a run
	@tests/deps.sh run
	@build/build.sh harness
	@exec bin/jepsen-style run jepsen-style/plans/one-minute.json --seed $(or $(SEED),$$(($$$$ % 100000 + 1)))

test-quick: ## Build and run the tests that start no nodes, and the simulations; installs no tools
	@tests/run.sh --quick

test: ## Build, check formatting, and run all but the long tests, plus SIM_SEEDS=4 simulations
	@tests/run.sh

stress: ## Run TEST=Class or TEST=Class.Method under CPU load, TIMES=20 times; any failure counts
	@tests/run.sh --stress '$(TEST)'

sim: ## Simulate SEEDS=1000 clusters, optionally from seed START; SEED=n replays one with its trace
## An interrupted run resumes; FRESH=1 starts over
	@dotnet build tests/RaftKv.Simulator --configuration Release --verbosity quiet
	@$(simulator) $(if $(SEED),replay --seed $(SEED),run --seeds $(SEEDS) $(if $(START),--start $(START)) $(if $(FRESH),--fresh)) $(if $(THEME),--theme $(THEME))

golden: ## Regenerate the expected output in the scenario files; review the diff before you commit it
## GOLDEN_SUITES="RaftKv.Node.Tests shardctl.Tests" regenerates docs/generated, the tables of the manual and the transcripts
	@GOLDEN_REWRITE=1 tests/run.sh $(GOLDEN_SUITES)

console: ## Format the console's TypeScript and rebuild its committed bundle, node/console/dist; needs npm
	@node/console/build.sh

fmt: ## Format the code
	@build/format.sh format

clean: ## Delete the build output, but keep data directories
	rm -rf artifacts bin dist

### Checking and making a release

test-long: ## Run the long stages on the last commit: searches, simulator, native, clusters, faults, upgrade-test,
## real-programs, console, io-searches, mutants, dist-test. A stage that has passed at this commit is skipped
## ONLY=clusters selects one stage, and ONLY=failed those that have failed; FRESH=1 starts over
	@tests/long.sh $(ONLY)

upgrade-test: ## Test rolling upgrades from 1.6, rollbacks, and the data of each earlier release; builds the releases from git once
	@dotnet build shardctl --configuration Release --verbosity quiet
	@dotnet build tests/RaftKv.Node.Tests --configuration Release --verbosity quiet
	@artifacts/bin/RaftKv.Node.Tests/release/RaftKv.Node.Tests -explicit only -class '*.Upgrade.*' -showLiveOutput

real-programs: ## Run Kubernetes, Patroni, Vault, CoreDNS and Traefik from PATH against real nodes, through a kill and restarts
## ONLY=Vault selects one program (also Kubernetes, Patroni, CoreDns or Traefik),
## SHARDS=8 sets the shard count, STORE=etcd uses etcd instead
	@dotnet build shardctl --configuration Release --verbosity quiet
	@dotnet build tests/RaftKv.Node.Tests --configuration Release --verbosity quiet
	@artifacts/bin/RaftKv.Node.Tests/release/RaftKv.Node.Tests -explicit only -class 'RaftKv.Node.Tests.RealPrograms.$(ONLY)*' -failSkips -showLiveOutput

etcd-diff: ## Send SEEDS=2000 random sequences of 200 requests to etcd and to RaftKv, and compare every response
## SEED=n replays one sequence; with SHARDS=8, shards merge and split, and only the order of revisions is compared
	@tests/deps.sh test
	@dotnet build tests/RaftKv.Node.Tests --configuration Release --verbosity quiet
	@ETCD_DIFF_START=$(or $(SEED),$(START),1) ETCD_DIFF_SEEDS=$(if $(SEED),1,$(if $(filter file,$(origin SEEDS)),2000,$(SEEDS))) \
		artifacts/bin/RaftKv.Node.Tests/release/RaftKv.Node.Tests -explicit only -showLiveOutput \
		-method 'RaftKv.Node.Tests.Etcd.EtcdDiffTests.*'

mutants: ## Check that each deliberate bug in tests/mutants is caught by its test or oracle
## MUTANT="AckBeforeSync" selects one; EXTRA_DRAWS=1 varies the random runs
	@tests/mutants/run.sh $(MUTANT)

jepsen: ## Run every workload once on real nodes under the main faults, and check every response; about 18 minutes
	@tests/deps.sh run
	@$(MAKE) --no-print-directory build
	@exec bin/jepsen-style tour $(if $(SEED),--seed $(SEED))

jepsen-all: ## Run every workload under every fault; about seven hours; an interrupted run resumes
	@tests/deps.sh run
	@$(MAKE) --no-print-directory build
	@exec bin/jepsen-style matrix $(if $(SEED),--seed $(SEED))

soak: ## Run mixed faults for two hours; MINUTES=120, SEED=1, OUT=out/soak; an interrupted run resumes
	@tests/deps.sh run
	@$(MAKE) --no-print-directory build
	@exec bin/jepsen-style soak $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SEED),--seed $(SEED)) $(if $(OUT),--out $(OUT))

kill-table: ## Check that jepsen-style detects nodes with deliberate bugs; MUTANT="AckBeforeSync" selects one
	@$(MAKE) --no-print-directory build
	@tests/mutants/kill-table.sh $(MUTANT)

console-test: ## Drive the console in Chromium against real nodes; screenshots go to artifacts/console/screenshots
	@tests/deps.sh test
	@build/build.sh programs
	@node/console/test.sh

dist: ## Build the release archives and NuGet packages in dist/
## ONLY=packages, testing (the package RaftKv.Testing), linux-x64 or linux-arm64 selects parts
	@build/dist.sh $(ONLY)

dist-test: ## Install the files from dist/ in another directory and test them
	@build/dist-test.sh

image: ## Build the container image raftkv:VERSION for this machine, or for ONLY=linux-x64 or linux-arm64
## ENGINE=podman or docker; ARCHIVES=dist reuses the output of make dist
	@build/image.sh $(ONLY)

release: ## Build everything that a release publishes, in dist/release/; needs helm, and what make image needs
	@build/dist.sh
	@build/release.sh files

deploy-test: ## Test the image, Compose file, systemd units, Helm chart and workflows; requires root
## ONLY=compose selects one part; ONLY="chart playground release" needs no image
	@tests/deploy/run.sh $(ONLY)

audit: ## Fail if NuGet has a security advisory for a dependency; other builds only warn
	@dotnet restore --force --property:StrictAudit=true

### Measurements

bench: ## Benchmark RaftKv against PEER=etcd (or dotnext, dotnext-durable, none); charts go to out/bench
## BENCH="puts gets" selects benchmarks; bin/raftkv-compare run --help lists them all
## ROUNDS=5, DURATION=10 (seconds), CLIENTS=64,256, SCALE=10, ETCD=program; pass other flags in OPTIONS
	@tests/deps.sh run
	@build/build.sh compare
	$(if $(filter dotnext%,$(PEER) $(or $(BENCH),dotnext)),@dotnet build tests/RaftKv.Compare/DotNextKv --configuration Release --verbosity quiet)
	$(if $(filter client secure-client,$(BENCH)),@tests/RaftKv.Compare/ClientLoad/build.sh)
	$(if $(filter counter,$(BENCH)),@dotnet build tests/RaftKv.Compare/ClientLoad --configuration Release --verbosity quiet)
	@RAFTKV_NODE=$$(build/build.sh release) && export RAFTKV_NODE && \
		$(if $(filter backup% recovery,$(BENCH)),RAFTKV_SHARDCTL=$$(build/build.sh release-shardctl) && export RAFTKV_SHARDCTL &&) \
		exec bin/raftkv-compare run $(BENCH) $(if $(PEER),--peer $(PEER)) $(if $(ROUNDS),--rounds $(ROUNDS)) \
		$(if $(DURATION),--seconds $(DURATION)) $(if $(ETCD),--etcd $(ETCD)) $(if $(CLIENTS),--clients $(CLIENTS)) \
		$(if $(SCALE),--scale $(SCALE)) --charts $(or $(OUT),out/bench) $(OPTIONS)

profile: ## Profile the nodes of a running make up under load, using perf; the flame graph goes to out/profile
## CLIENTS=64, PROTOCOL=http1, DURATION=5 (seconds); pass other flags in OPTIONS
	@test -x bin/raftkv-compare || build/build.sh compare # A later build could replace files of the running nodes.
	@exec bin/raftkv-compare profile $(if $(CLIENTS),--clients $(CLIENTS)) $(if $(PROTOCOL),--protocol $(PROTOCOL)) \
		$(if $(DURATION),--seconds $(DURATION)) $(if $(OUT),--out $(OUT)) $(OPTIONS)

bad-days: ## Measure sick nodes, slow disks and links, overload and mass expiry, compared with etcd; about 90 minutes, as root
## CASES=sick/3,crowd selects cases; REPS=1, ETCD=program. An interrupted run resumes; FRESH=1 starts over
	@tests/deps.sh test
	@$(MAKE) --no-print-directory build
	@RAFTKV_NODE=$$(build/build.sh release) && export RAFTKV_NODE && exec bin/jepsen-style bad-days $(if $(CASES),--cases '$(CASES)') \
		$(if $(REPS),--reps $(REPS)) $(if $(ETCD),--etcd $(ETCD)) $(if $(FRESH),--fresh)

microbench: ## Benchmark each stage of the write path in isolation; FILTER=*Persist* selects one
	@dotnet build tests/RaftKv.Benchmarks --configuration Release --verbosity quiet
	@artifacts/bin/RaftKv.Benchmarks/release/RaftKv.Benchmarks --filter '$(or $(FILTER),*)'

sim-scheduler: ## Simulate the scheduler through node losses, growth, a hot spot and a drain; NODES=1000, SHARDS=100000, SEED=1
	@dotnet build tests/RaftKv.Simulator --configuration Release --verbosity quiet
	@$(simulator) scheduler $(if $(NODES),--nodes $(NODES)) $(if $(SHARDS),--shards $(SHARDS)) $(if $(SEED),--seed $(SEED))
