# The configuration of the router.
protocols: [nfs, iscsi]

router:
  # The pools of all hosts. The first is the default pool. A pool can also have labels, zone and cordoned.
  pools:
    - name: tank
      hosts: ["192.0.2.10:9806"]
