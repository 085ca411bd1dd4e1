# Both clusters reference this file. A path may use .. but must stay inside the repository.
machine:
  registries:
    mirrors:
      docker.io:
        endpoints:
        - https://mirror.example.com
