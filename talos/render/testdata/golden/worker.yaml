version: v1alpha1
debug: false
persist: true
machine:
    type: worker
    token: lryy1c.8ucwcam2pe29z9jf
    ca:
        crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJQekNCOHFBREFnRUNBaEVBbEZKL1JOWWtCVEtiZHErNGxyQ0FNREFGQmdNclpYQXdFREVPTUF3R0ExVUUKQ2hNRmRHRnNiM013SGhjTk1qWXhNVEk1TWpNeE5ERXdXaGNOTXpZeE1USTJNak14TkRFd1dqQVFNUTR3REFZRApWUVFLRXdWMFlXeHZjekFxTUFVR0F5dGxjQU1oQUNxR1ZYdGhFcm91ZnBuSUV1QVlEMDNQMG5ML0p2ZTVLTlZkClFSMTVySmZSbzJFd1h6QU9CZ05WSFE4QkFmOEVCQU1DQW9Rd0hRWURWUjBsQkJZd0ZBWUlLd1lCQlFVSEF3RUcKQ0NzR0FRVUZCd01DTUE4R0ExVWRFd0VCL3dRRk1BTUJBZjh3SFFZRFZSME9CQllFRkNtY1hHM2poNmFnZm16MgpXRmlwSTJkQ2FtZjJNQVVHQXl0bGNBTkJBSk1pVXRlbHB1YWVlZ2owdVZ2M3diY0R4UVVqVzlJOWo2QmJFL0grCkxBMVZncWRtNGtuV3owVnZ6KzdZNjMwYmF2Q09IRjVxVWkrT3c0NWczbG5lbEEwPQotLS0tLUVORCBDRVJUSUZJQ0FURS0tLS0tCg==
        key: ""
    certSANs:
        - 10.0.0.21
    kubelet:
        image: ghcr.io/siderolabs/kubelet:v1.36.2
        extraConfig:
            registerWithTaints:
                - effect: NoSchedule
                  key: dedicated
                  value: gpu
                - effect: PreferNoSchedule
                  key: spot
                  value: ""
        defaultRuntimeSeccompProfileEnabled: true
        disableManifestsDirectory: true
    install:
        diskSelector:
            size: '>= 100GB'
            type: nvme
        image: factory.talos.dev/installer/abc:v1.13.6
        wipe: true
        grubUseUKICmdline: true
    features:
        diskQuotaSupport: true
        kubePrism:
            enabled: true
            port: 7445
        hostDNS:
            enabled: true
            forwardKubeDNSToHost: true
    nodeLabels:
        a: "1"
        b: "2"
        c: "3"
    nodeAnnotations:
        ichor.maesh.dev/state: 9f86d081884c7d65
cluster:
    id: Zy7JCKkboTELgK3DQDIQOtvX3zdfWFU7tzDcdu_vzKk=
    secret: TPew1qrJ611odiRqjpJIpICeqNB5I1uPfDf+jvTvTkM=
    controlPlane:
        endpoint: https://10.0.0.10:6443
    clusterName: prod
    network:
        dnsDomain: cluster.local
        podSubnets:
            - 10.244.0.0/16
        serviceSubnets:
            - 10.96.0.0/12
    token: b6m5ui.qypwo4b8qix5sguy
    ca:
        crt: LS0tLS1CRUdJTiBDRVJUSUZJQ0FURS0tLS0tCk1JSUJpakNDQVMrZ0F3SUJBZ0lRT2FObi9kRDB1cnMzNFh1eWN0L3ZuekFLQmdncWhrak9QUVFEQWpBVk1STXcKRVFZRFZRUUtFd3ByZFdKbGNtNWxkR1Z6TUI0WERUSTJNVEV5T1RJek1UUXhNRm9YRFRNMk1URXlOakl6TVRReApNRm93RlRFVE1CRUdBMVVFQ2hNS2EzVmlaWEp1WlhSbGN6QlpNQk1HQnlxR1NNNDlBZ0VHQ0NxR1NNNDlBd0VICkEwSUFCSVJtUE9DK2RwVExySUwxeVhjWkw0NjAzOWNjcU9SYWZnSjZocU8zcUZBUTVIMGdwb0RNZzFRbWJCTkEKbjNBZGNjMytHcjZicU5oU2g3Y2tkcFZaSjBXallUQmZNQTRHQTFVZER3RUIvd1FFQXdJQ2hEQWRCZ05WSFNVRQpGakFVQmdnckJnRUZCUWNEQVFZSUt3WUJCUVVIQXdJd0R3WURWUjBUQVFIL0JBVXdBd0VCL3pBZEJnTlZIUTRFCkZnUVVKVkd6QXp2YkZvc2Y4VXEyWmF6WlRWR0I4N0V3Q2dZSUtvWkl6ajBFQXdJRFNRQXdSZ0loQU16S0pLcisKL2N6V0FCa3JHSDJaZTRjSVpSa3dkUnhrck15QVY2eStodUUvQWlFQXA3K1Q1eW9lZ2ozOGl4U05ZcFNkMkkvQwpvSmMrM1dPenR4UVZjUGJvVWt3PQotLS0tLUVORCBDRVJUSUZJQ0FURS0tLS0tCg==
        key: ""
    discovery:
        enabled: true
        registries:
            kubernetes:
                disabled: true
            service: {}
---
apiVersion: v1alpha1
kind: HostnameConfig
auto: stable
