# A failing worker whose correction boots only with a new image needs a signed upgrade. No window starts it.
seed: 920133
setup: {images: set, windows: set}
events:
  - do: aim
    after: 50.53435424s
    with: {changes all machines: set, interruptions stay: set, machines: later workers, on a worker: set, stage: failing config, start: broken config, stops the boot: set}
  - do: raise versions
    after: 34.559571312s
