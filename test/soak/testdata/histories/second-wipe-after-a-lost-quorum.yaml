# A removal's first wipe has no effect, and etcd then loses its quorum. The removal pauses, so that the restore can run.
seed: 2500134
setup: {apply: set, backups: set, further control planes: "2"}
events:
  - do: drop call
    after: 14.368234134s
    with: {machine: cp-3}
  - do: shrink
    after: 20.988512923s
    with: {then reboot (2): set}
  - do: lose quorum
    after: 45.999440893s
operator: {resume op-1: set}
