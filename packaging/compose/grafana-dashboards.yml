# SPDX-License-Identifier: Apache-2.0
apiVersion: 1
providers:
  - name: tidegate
    type: file
    options:
      path: /etc/tidegate
