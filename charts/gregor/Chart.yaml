apiVersion: v2
name: gregor
description: A Kafka broker in one static binary, with schema registry and console
type: application
# `make dist-chart` sets version and appVersion to the version of the release.
version: 0.10.0-dev
appVersion: latest
# From 1.28 on, a pod has its ordinal as a label.
kubeVersion: ">=1.28.0-0"
home: https://github.com/gregor-broker/gregor
keywords: [kafka, streaming]
annotations:
  # `make dist-chart` sets this to the image that the release pushes.
  gregor/image: gregor
