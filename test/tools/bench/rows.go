package main

import "ichor.maesh.dev/test/support/cputime"

// row is one line of the table.
type row struct {
	title string
	// jobs produce the figures.
	jobs []job
	time figure
	// memory is the unit, in the benchmark of time, that holds MiB.
	memory    string
	peer      figure
	peerTitle string
	// target is the highest wanted ratio of time to peer, or zero.
	target float64
	// least is the lowest wanted ratio, or zero.
	least float64
	// byMemory compares memory instead of time.
	byMemory bool
	// mostRequests is the highest wanted number of requests in sequence, or zero.
	mostRequests int
	// memoryBefore is the memory that the row must not exceed.
	memoryBefore figure
}

// table is a generated part of the page. Its name is in the comments around it.
type table struct {
	name string
	rows []row
}

var tables = []table{{"bench", rows}, {"old-fleet", ageRows}}

// Units. Other times are in seconds.
const (
	wall      = "ns/op"
	cpu       = cputime.Unit
	anonymous = "MiB-anonymous"
	virtual   = "s-virtual"
	requests  = "requests-in-sequence"
)

const (
	here         = "ichor.maesh.dev/test/tools/bench"
	e2ePkg       = "ichor.maesh.dev/test/e2e"
	reconcilePkg = "ichor.maesh.dev/reconcile"

	oneAgent   = "Load/1000_clusters_of_10_machines"
	fourAgents = oneAgent + "_4_agents"
	// withoutSHA runs with Go's use of the SHA extensions turned off.
	withoutSHA = "BackupWithoutSHA"
)

// once runs a benchmark, and everything below it, one time.
func once(pkg string, benchmarks ...string) (jobs []job) {
	for _, name := range benchmarks {
		jobs = append(jobs, job{pkg, "^Benchmark" + name + "$", "1x"})
	}
	return jobs
}

var waveTimes = []job{{"ichor.maesh.dev/test/soak", "^(Test|Benchmark)WaveTimes$", "1x"}}

var (
	checkTimes    = []job{{"ichor.maesh.dev/test/soak", "^(Test|Benchmark)CheckTimes$", "1x"}}
	pathTimes     = []job{{"ichor.maesh.dev/test/soak", "^(Test|Benchmark)PathTimes$", "1x"}}
	waitTimes     = []job{{"ichor.maesh.dev/test/soak", "^(Test|Benchmark)WaitTimes$", "1x"}}
	manySettings  = []job{{"ichor.maesh.dev/validate", "^BenchmarkManySettings$", "10x"}}
	workloadReads = []job{{"ichor.maesh.dev/kube", "^BenchmarkWorkloads$", "20x"}}
)

func estimateRow(change, name string) row {
	return row{title: "Estimate for " + change, jobs: []job{{e2ePkg, "^(Test|Benchmark)Estimates$", "1x"}},
		time: figure{"Estimates/" + name, "s-estimated"}, peer: figure{"Estimates/" + name, virtual}, peerTitle: "`ichor apply`", least: 0.7, target: 1.3}
}

var rows = []row{
	{title: "Idle pass over 1,000 clusters of 10 machines", jobs: once(reconcilePkg, oneAgent),
		time: figure{oneAgent, "cpu-s-idle"}, memory: "kept-MiB"},
	{title: "Commit that changes one of 1,000 clusters", jobs: once(reconcilePkg, oneAgent),
		time: figure{oneAgent, "cpu-s-commit"}, peer: figure{oneAgent, "cpu-s-idle"}, peerTitle: "An idle pass", target: 1.5},
	{title: "That commit on four shards together", jobs: once(reconcilePkg, oneAgent, fourAgents),
		time: figure{fourAgents, "cpu-s-commit"}, memory: "kept-MiB",
		peer: figure{oneAgent, "cpu-s-idle"}, peerTitle: "An idle pass", target: 2},
	{title: "Plan for 1,000 machines", jobs: once(here, "PlanCommand"),
		time: figure{"PlanCommand/1000_machines", cpu}, memory: anonymous,
		peer: figure{"PlanCommand/100_machines", cpu}, peerTitle: "100 machines", target: 12},
	{title: "Plan with 1,000 encrypted values", jobs: once(here, "PlanEncrypted"),
		time: figure{"PlanEncrypted/1000_values", cpu},
		peer: figure{"PlanEncrypted/100_values", cpu}, peerTitle: "100 values", target: 2},
	{title: "Validate 10,000 machines", jobs: once(here, "ValidateCommand"),
		time: figure{"ValidateCommand/ichor", wall}, memory: anonymous,
		peer: figure{"ValidateCommand/kubeconform", wall}, peerTitle: "kubeconform", target: 0.75},
	{title: "Validate them, in CPU time", jobs: once(here, "ValidateCommand"),
		time: figure{"ValidateCommand/ichor", cpu}, peer: figure{"ValidateCommand/kubeconform", cpu}, peerTitle: "kubeconform"},
	{title: "Validate 10,000 machines with distinct values", jobs: once(here, "ValidateValues"),
		time: figure{"ValidateValues/10000_machines", wall}, memory: anonymous,
		peer: figure{"ValidateValues/1000_machines", wall}, peerTitle: "1,000 machines", target: 12},
	{title: "Validate 2,000 containerd settings", jobs: manySettings,
		time: figure{"ManySettings/toml_2000", cpu},
		peer: figure{"ManySettings/toml_200", cpu}, peerTitle: "200 settings", target: 12},
	{title: "Refuse 100,000 containerd settings", jobs: manySettings,
		time: figure{"ManySettings/toml_100000", cpu},
		peer: figure{"ManySettings/toml_10000", cpu}, peerTitle: "10,000 settings", target: 12},
	{title: "Validate 1,000 unknown kubelet settings", jobs: manySettings,
		time: figure{"ManySettings/kubelet_1000", cpu},
		peer: figure{"ManySettings/kubelet_100", cpu}, peerTitle: "100 settings", target: 12},
	{title: "Give kubectl a cached certificate", jobs: once(here, "ExecCredential"),
		time: figure{"ExecCredential/cached", wall}, peer: figure{"ExecCredential/version", wall}, peerTitle: "`ichor version`"},
	{title: "Import 10 machines", jobs: once(here, "ImportCommand"),
		time: figure{"ImportCommand/10_machines", cpu}, memory: anonymous},
	{title: "Import 100 machines", jobs: once(here, "ImportCommand"),
		time: figure{"ImportCommand/100_machines", cpu}, memory: anonymous,
		peer: figure{"ImportCommand/10_machines", cpu}, peerTitle: "10 machines", target: 12},
	{title: "Import 1,000 machines", jobs: once(here, "ImportCommand"),
		time: figure{"ImportCommand/1000_machines", cpu}, memory: anonymous,
		peer: figure{"ImportCommand/100_machines", cpu}, peerTitle: "100 machines", target: 12},
	{title: "Import 1,000 machines from topf", jobs: once(here, "ImportRendered"),
		time: figure{"ImportRendered/topf_1000", cpu},
		peer: figure{"ImportRendered/topf_100", cpu}, peerTitle: "100 machines", target: 12},
	{title: "That import from topf, in memory", jobs: once(here, "ImportRendered"),
		time: figure{"ImportRendered/topf_1000", cpu}, memory: anonymous, byMemory: true,
		peer: figure{"ImportRendered/topf_100", cpu}, peerTitle: "100 machines", target: 12},
	{title: "Import 1,000 rendered configs", jobs: once(here, "ImportRendered"),
		time: figure{"ImportRendered/configs_1000", cpu},
		peer: figure{"ImportRendered/configs_100", cpu}, peerTitle: "100 configs", target: 12},
	{title: "That import of configs, in memory", jobs: once(here, "ImportRendered"),
		time: figure{"ImportRendered/configs_1000", cpu}, memory: anonymous, byMemory: true,
		peer: figure{"ImportRendered/configs_100", cpu}, peerTitle: "100 configs", target: 12},
	{title: "Back up 512 MiB to S3", jobs: once(reconcilePkg, "WholeBackup"),
		time: figure{"WholeBackup/ichor", wall},
		peer: figure{"WholeBackup/stream", wall}, peerTitle: "The bare stream to a file", target: 1.3},
	{title: "That backup, compared with common tools", jobs: once(reconcilePkg, "WholeBackup"),
		time: figure{"WholeBackup/ichor", wall},
		peer: figure{"WholeBackup/script", wall}, peerTitle: "Stream to a file, `age`, upload", target: 0.8},
	{title: "That backup and those tools, without SHA extensions", jobs: once(reconcilePkg, withoutSHA),
		time: figure{withoutSHA + "/ichor", wall},
		peer: figure{withoutSHA + "/script", wall}, peerTitle: "Stream to a file, `age`, upload", target: 0.95},
	{title: "Encrypt a 2 GiB snapshot", jobs: once(here, "SnapshotMemory"),
		time: figure{"SnapshotMemory/encrypt", cpu}, memory: anonymous},
	{title: "Drill a 2 GiB snapshot", jobs: once(here, "SnapshotMemory"),
		time: figure{"SnapshotMemory/drill", cpu}, memory: anonymous},
	{title: "Copy and drill a survivor's 2 GiB database", jobs: once(here, "SurvivorMemory"),
		time: figure{"SurvivorMemory", cpu}, memory: anonymous},
	{title: "Agent with the largest manifests and patches, during a backup", jobs: []job{{e2ePkg, "^(Test|Benchmark)AgentMemory$", "1x"}},
		time: figure{"AgentMemory/agent", wall}, memory: "MiB", byMemory: true,
		peer: figure{"AgentMemory/limit", wall}, peerTitle: "The chart's limit", target: 1},
	{title: "Prepare and upload a 2 GiB snapshot for a restore", jobs: once(here, "RestoreMemory"),
		time: figure{"RestoreMemory", cpu}, memory: anonymous},
	{title: "Restore three control planes, until all have joined", jobs: once(here, "RestoreByHand"),
		time: figure{"RestoreByHand/ichor", wall},
		peer: figure{"RestoreByHand/by_hand", wall}, peerTitle: "A script", target: 1.1},
	{title: "That restore, until Talos reports all as healthy", jobs: once(here, "RestoreByHand"),
		time: figure{"RestoreByHand/ichor", "s-until-healthy"},
		peer: figure{"RestoreByHand/by_hand", "s-until-healthy"}, peerTitle: "A script", target: 1.1},
	{title: "Upgrade Talos and Kubernetes on five machines", jobs: once(reconcilePkg, "Upgrade"),
		time: figure{"Upgrade/ichor,_pull_1s", wall},
		peer: figure{"Upgrade/script,_pull_1s", wall}, peerTitle: "A script", target: 1.1},
	{title: "That upgrade with two-minute pulls", jobs: once(reconcilePkg, "Upgrade"),
		time: figure{"Upgrade/ichor,_pull_2m0s", wall},
		peer: figure{"Upgrade/script,_pull_2m0s", wall}, peerTitle: "A script", target: 1},
	estimateRow("a new cluster", "create"),
	estimateRow("a live change", "live"),
	estimateRow("a Talos upgrade", "talos"),
	estimateRow("a Kubernetes upgrade", "kubernetes"),
	{title: "Upgrade 100 workers in waves of 10, in virtual time", jobs: waveTimes,
		time: figure{"WaveTimes/100", virtual}, peer: figure{"WaveTimes/serial", virtual}, peerTitle: "One at a time", target: 0.15},
	{title: "Those waves, compared with ideal ones", jobs: waveTimes,
		time: figure{"WaveTimes/100", virtual}, peer: figure{"WaveTimes/ideal", virtual}, peerTitle: "Waves of 1, 2, 4, 8, 10 and so on", target: 1.1},
	{title: "Upgrade 100 workers that take 3 to 7 minutes, 10 at once", jobs: waveTimes,
		time: figure{"WaveTimes/refilled", virtual}, peer: figure{"WaveTimes/whole", virtual}, peerTitle: "Whole waves, as with a gate", target: 0.85},
	{title: "Upgrade 1,000 workers in waves of 10%", jobs: waveTimes,
		time: figure{"WaveTimes/1000", cpu}, peer: figure{"WaveTimes/100", cpu}, peerTitle: "100 workers", target: 12},
	{title: "Live change of 10 workers with the workload check, in virtual time", jobs: checkTimes,
		time: figure{"CheckTimes/live_on", virtual}, peer: figure{"CheckTimes/live_off", virtual}, peerTitle: "Without it", target: 1.05},
	{title: "Their upgrade with the workload check", jobs: checkTimes,
		time: figure{"CheckTimes/upgrade_on", virtual}, peer: figure{"CheckTimes/upgrade_off", virtual}, peerTitle: "Without it", target: 1.05},
	{title: "Their live change with the checks of paths", jobs: pathTimes,
		time: figure{"PathTimes/on", virtual}, peer: figure{"PathTimes/off", virtual}, peerTitle: "Without them", target: 1.03},
	{title: "Polling: an hour in `DrainFailed`, during a rollout", jobs: waitTimes,
		time: figure{"WaitTimes/rollout", cpu}, peer: figure{"WaitTimes/idle", cpu}, peerTitle: "An idle hour", target: 1.2},
	{title: "Polling: that hour during an upgrade", jobs: waitTimes,
		time: figure{"WaitTimes/upgrade", cpu}, peer: figure{"WaitTimes/idle", cpu}, peerTitle: "An idle hour", target: 1.2},
	{title: "Polling: a healthy rollout with reboots, in virtual time", jobs: waitTimes,
		time: figure{"WaitTimes/default", virtual}, peer: figure{"WaitTimes/fast", virtual}, peerTitle: "Never polling slowly", target: 1.01},
	{title: "One read of the workload check among 30,000 pods", jobs: workloadReads,
		time: figure{"Workloads/30000_pods", cpu}, peer: figure{"Workloads/3000_pods", cpu}, peerTitle: "3,000 pods", target: 12},
	{title: "That read of the workload check, in memory", jobs: workloadReads,
		time: figure{"Workloads/30000_pods", cpu}, memory: "MiB", byMemory: true, peer: figure{"Workloads/3000_pods", cpu}, peerTitle: "3,000 pods", target: 12},
}
