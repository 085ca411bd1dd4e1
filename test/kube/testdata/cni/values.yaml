tag: v1
kubeProxyReplacement: true
