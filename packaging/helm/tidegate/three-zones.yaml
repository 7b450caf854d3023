# SPDX-License-Identifier: Apache-2.0
# Values for a new cluster with one coordinator and two participants in each of three zones. It needs
# two machines in each zone, and Kubernetes 1.35. See "Zones" in docs/operate/containers.md.

zones:
  whenUnsatisfiable: DoNotSchedule
  minimum: 3

coordinator:
  replicas: 3

participant:
  replicas: 6 # a multiple of three, because each zone stores a full copy of the data
