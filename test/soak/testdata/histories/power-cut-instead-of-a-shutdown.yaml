# A shutdown is never sent, and its machine loses power for a moment. That does not complete the operation.
seed: 950439
setup: {budgets: set, further agents: "1", workers: "1"}
events:
  - do: forge operation
    after: 19.08574984s
    with: {action: reboot, forgery: "2", machine: w-1}
  - do: spoiled commit
    after: 26.375789502s
    with: {API server instead: set, mistake: a mistyped endpoint, path instead: set, setting: soak.refused}
  - do: sign shutdown
    after: 1m1.716056264s
    with: {machine: cp-1}
  - do: freeze agent
    after: 45.96394699s
    with: {calls: "33", for: 1m2s}
  - do: freeze agent
    after: 14.366882708s
    with: {calls: "25", for: 14s}
  - do: pause operation
    after: 16.509403226s
  - do: power cycle
    after: 42.340364061s
    with: {machine: cp-1}
  - do: kill agent
    after: 36.24179497s
    with: {agent: "1", calls: "56"}
