# RaftKv. `make` alone lists the targets.

SIM_SEEDS ?= 16
SEEDS ?= 1000
GOLDEN_SUITES ?= RaftKv.Raft.Tests RaftKv.Controller.Tests

simulator := artifacts/bin/RaftKv.Simulator/release/RaftKv.Simulator

export SIM_SEEDS
export DOTNET_NOLOGO = 1
export DOTNET_CLI_TELEMETRY_OPTOUT = 1

.DEFAULT_GOAL := help
.PHONY: help build up test test-long faults upgrade-test real-programs sim sim-scheduler etcd-diff golden mutants bench profile jepsen jepsen-all soak failover changes kill-table microbench console console-test dist dist-test image deploy-test fmt clean

help: ## List the targets
	@awk -F ':.*## ' '/^[a-z][a-z-]*:.*## / { printf "%-14s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

up: ## Build what it takes and start three nodes in the foreground, with one shard or SHARDS=8 at the first start; SECURE=1 with TLS and users
	@tests/deps.sh run
	@build/build.sh programs
	@exec bin/shardctl playground $(if $(SHARDS),--shards $(SHARDS)) $(if $(filter-out 0,$(SECURE)),--secure)

build: ## Build everything in Release; the programs are in bin/
	@build/build.sh all

test: ## Build, check the format, run all tests but the long ones, and SIM_SEEDS=16 simulations; last line: N passed, N failed
	@tests/run.sh

test-long: ## What is too long for make test: searches, simulator, clusters, faults, upgrade-test, real-programs, console, io-searches, mutants, dist-test; ONLY=clusters for one stage; resumes by stage (FRESH=1: start over); last line: N passed, N failed
	@tests/run.sh --long $(ONLY)

faults: ## Real nodes with full disks and stalled clients, and every sync and write made to fail, each in a life of its own; some ten minutes, needs strace
	@FRESH=1 tests/run.sh --long faults

upgrade-test: ## Upgrade real nodes of releases 1.2 and 1.1 one by one under load, and go back; builds them from git, once
	@dotnet build tests/RaftKv.Node.Tests --configuration Release --verbosity quiet
	@artifacts/bin/RaftKv.Node.Tests/release/RaftKv.Node.Tests -explicit only -class '*.UpgradeTests' -showLiveOutput

real-programs: ## Run Kubernetes, Patroni, Vault, CoreDNS and Traefik from PATH on real nodes, through a kill of the leader; ONLY=Vault for one, SHARDS=8, STORE=etcd on etcd
	@dotnet build shardctl --configuration Release --verbosity quiet
	@dotnet build tests/RaftKv.Node.Tests --configuration Release --verbosity quiet
	@artifacts/bin/RaftKv.Node.Tests/release/RaftKv.Node.Tests -explicit only -class 'RaftKv.Node.Tests.RealPrograms.$(ONLY)*' -failSkips -showLiveOutput

sim: ## Simulate SEEDS=1000 clusters, from START on if given; the same command resumes where it was stopped (FRESH=1: anew); SEED=n replays one with its trace
	@dotnet build tests/RaftKv.Simulator --configuration Release --verbosity quiet
	@$(simulator) $(if $(SEED),replay --seed $(SEED),run --seeds $(SEEDS) $(if $(START),--start $(START)) $(if $(FRESH),--fresh)) $(if $(THEME),--theme $(THEME))

sim-scheduler: ## Run the scheduler on a model of NODES=1000 nodes and SHARDS=100000 shards, through losses, growth, a hot spot and a drain; SEED=1
	@dotnet build tests/RaftKv.Simulator --configuration Release --verbosity quiet
	@$(simulator) scheduler $(if $(NODES),--nodes $(NODES)) $(if $(SHARDS),--shards $(SHARDS)) $(if $(SEED),--seed $(SEED))

etcd-diff: ## Send SEEDS=2000 random sequences of 200 calls to a real etcd and to RaftKv, and compare every answer; SEED=n repeats one, SHARDS=8 compares revisions by rank
	@tests/deps.sh test
	@dotnet build tests/RaftKv.Node.Tests --configuration Release --verbosity quiet
	@ETCD_DIFF_START=$(or $(SEED),$(START),1) ETCD_DIFF_SEEDS=$(if $(SEED),1,$(if $(filter file,$(origin SEEDS)),2000,$(SEEDS))) \
		artifacts/bin/RaftKv.Node.Tests/release/RaftKv.Node.Tests -explicit only -method 'RaftKv.Node.Tests.Etcd.EtcdDiffTests.*'

golden: ## Rewrite the expected text of the scenario files; read the diff before you commit it
	@GOLDEN_REWRITE=1 tests/run.sh $(GOLDEN_SUITES)

mutants: ## Each deliberate fault of tests/mutants must be caught by its test or oracle: MUTANT="AckBeforeSync" for one, EXTRA_DRAWS=1 for other runs
	@tests/mutants/run.sh $(MUTANT)

bench: ## Measure RaftKv beside PEER=etcd (dotnext, dotnext-durable, none): BENCH="puts gets grpc-puts grpc-gets prefix memory shards sequence grpc-shards kubernetes pages sequencer-kills idle kills allocations watchers idle-watchers leases queue ranges catch-up mixed values loaded h2load dotnext", and only if named scale-out (as root), large, secure, backup and backup-ordered (with ETCD=etcd 3.5), backup-keys, backup-gib, backup-growth, backup-load, recovery and checks; ROUNDS=5, DURATION=10 (s), CLIENTS=64,256, SCALE=10, ETCD=program, more in OPTIONS; charts go to out/bench
	@tests/deps.sh run
	@build/build.sh programs
	$(if $(filter dotnext%,$(PEER) $(or $(BENCH),dotnext)),@dotnet build shardctl/Bench/DotNextKv --configuration Release --verbosity quiet)
	@RAFTKV_NODE=$$(build/build.sh release) && export RAFTKV_NODE && shardctl=$(if $(filter backup% recovery,$(BENCH)),$$(build/build.sh release-shardctl),bin/shardctl) && \
		exec "$$shardctl" bench compare $(BENCH) $(if $(PEER),--peer $(PEER)) $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(DURATION),--seconds $(DURATION)) $(if $(ETCD),--etcd $(ETCD)) \
		$(if $(CLIENTS),--clients $(CLIENTS)) $(if $(SCALE),--scale $(SCALE)) --charts $(or $(OUT),out/bench) $(OPTIONS)

profile: ## Where the nodes of a running make up spend their time under load, by perf: CLIENTS=64, PROTOCOL=http1, DURATION=5 (s), more in OPTIONS; flame graph in out/profile
	@test -x bin/shardctl || build/build.sh programs # A build would replace files of the running nodes.
	@exec bin/shardctl bench profile $(if $(CLIENTS),--clients $(CLIENTS)) $(if $(PROTOCOL),--protocol $(PROTOCOL)) \
		$(if $(DURATION),--seconds $(DURATION)) $(if $(OUT),--out $(OUT)) $(OPTIONS)

jepsen: ## Break real nodes on purpose and check every answer: every workload once, the main faults; some 15 minutes
	@tests/deps.sh run
	@$(MAKE) --no-print-directory build
	@exec bin/jepsen-style tour $(if $(SEED),--seed $(SEED))

jepsen-all: ## Every workload under every fault, some seven hours; resumes where it was stopped
	@tests/deps.sh run
	@$(MAKE) --no-print-directory build
	@exec bin/jepsen-style matrix $(if $(SEED),--seed $(SEED))

soak: ## Two hours of mixed faults: MINUTES=120, SEED=1, OUT=out/soak; resumes where it was stopped
	@tests/deps.sh run
	@$(MAKE) --no-print-directory build
	@exec bin/jepsen-style soak $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SEED),--seed $(SEED)) $(if $(OUT),--out $(OUT))

failover: ## How long writes stop when a leader does, beside etcd: REPS=20, FAULTS=kill,pause,isolate,stop,hang; resumes where it was stopped (FRESH=1: anew)
	@tests/deps.sh test
	@$(MAKE) --no-print-directory build
	@RAFTKV_NODE=$$(build/build.sh release) && export RAFTKV_NODE && exec bin/jepsen-style failover $(if $(REPS),--reps $(REPS)) $(if $(FAULTS),--faults $(FAULTS)) $(if $(SEED),--seed $(SEED)) $(if $(FRESH),--fresh)

changes: ## What clients notice when 1 GiB is split, moved and rebuilt, and of 1,000 small changes: ROUNDS=3; some 25 minutes
	@tests/deps.sh run
	@$(MAKE) --no-print-directory build
	@RAFTKV_NODE=$$(build/build.sh release) && export RAFTKV_NODE && exec bin/jepsen-style changes $(if $(ROUNDS),--rounds $(ROUNDS))

kill-table: ## Nodes with deliberate faults must be convicted by jepsen-style: MUTANT="AckBeforeSync" for one of them
	@$(MAKE) --no-print-directory build
	@tests/mutants/kill-table.sh $(MUTANT)

microbench: ## Measure the stages of the write path, each alone; FILTER=*Persist* for one of them
	@dotnet build tests/RaftKv.Benchmarks --configuration Release --verbosity quiet
	@artifacts/bin/RaftKv.Benchmarks/release/RaftKv.Benchmarks --filter '$(or $(FILTER),*)'

console: ## Format the console's TypeScript and rebuild its committed bundle, node/console/dist; needs npm
	@node/console/build.sh

console-test: ## Drive the console in Chromium against real nodes; screenshots go to artifacts/console/screenshots
	@tests/deps.sh test
	@build/build.sh programs
	@node/console/test.sh

dist: ## Make what people install, in dist/: an archive for each platform, and the NuGet packages; ONLY=packages, linux-x64 or linux-arm64
	@build/dist.sh $(ONLY)

dist-test: ## Install the files of dist/ elsewhere and use each for what it is for
	@build/dist-test.sh

image: ## Make the container image raftkv:VERSION for this machine, or ONLY=linux-x64, linux-arm64; ENGINE=podman or docker; ARCHIVES=dist takes what make dist has made
	@build/image.sh $(ONLY)

deploy-test: ## Run the image, the Compose file, the systemd units and the chart for real, as root; ONLY=compose for one part; last line: N passed, N failed
	@tests/deploy/run.sh $(ONLY)

fmt: ## Format the code
	dotnet format RaftKv.sln

clean: ## Delete what was built; data directories stay
	rm -rf artifacts bin dist
