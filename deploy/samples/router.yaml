# A router, which puts several storage hosts behind one driver (docs/many-hosts.md).

# A router has no pools and mounts nothing, so it needs no privileges.
mode: router

# The settings of routers, and of the storage hosts behind them.
router:
  # On a storage host: the port on which it accepts the calls of routers. The default
  # is 0, which accepts none. A router reads each host's port from its directory.
  port: 9802
  # The pools of all hosts. A class with neither pool nor poolSelector uses the first.
  pools:
      # The pool's name on its host. It must be unique among all hosts.
    - name: tank
      # The directory of each host that can have the pool, as HOST or HOST:PORT.
      hosts: [192.0.2.10]
      # The labels that the poolSelector of a class matches.
      labels: {media: hdd}
      # A cordoned pool gets no new volumes.
      cordoned: true
    - name: fast
      hosts: [192.0.2.11, 192.0.2.12]
      labels: {media: ssd}
      # Only nodes with this value of topology.kubernetes.io/zone use new volumes.
      zone: a
