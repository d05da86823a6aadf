# The accepted forms of each value. values.schema.json checks the chart's keys. templates/_values.tpl checks the values by these
# rules, because JSON Schema cannot compare 10Gi with a limit or explain a refusal. test/manifests compares the rules with the program.
#
#   form      the template tarn.form.FORM that reads the value
#   want      the end of the message "it must be ..."
#   match     a pattern for the whole text; `never` is a pattern that must not occur in the text
#   unclear   a pattern for ambiguous spellings of a duration; `zero` is a pattern for words that mean 0
#   both      the items of a list that the word "both" stands for; `meansOn` is another word for a switch's "on"
#   quoted    refuses a number or boolean from a values file, because YAML may have changed its spelling
#   secret    keeps the value out of the message
#   use       the right key for a value of the form `misplaced`
#   names     the rule for the keys of a map
#   protocol  the only protocol that takes a parameter; `mutable` allows it in a VolumeAttributesClass
common:
- &bool {form: bool, want: true or false}
- &text {form: text, want: a single value}
- &name {form: text, quoted: true, match: '[a-z0-9]([a-z0-9.-]*[a-z0-9])?', length: 253, want: 'a name of lower-case letters, digits, "-" and "."'}
- &optionalName {<<: *name, optional: true}
- &image {form: text, match: '[^\s:@]+(:\d+/[^\s:@]+)?[:@]\S+', want: 'an image with a tag, such as registry.example.com/image:v1'}
- &port {form: int, min: 1024, max: 65535, want: a port from 1024 to 65535}
- &path {form: path, match: '/.*', want: an absolute path}
- &optionalPath {<<: *path, optional: true}
- &socket {form: path, match: '(unix:)?(//)?/[^/].{0,105}', never: '^(unix:)?//[^/]', want: 'unix:///PATH with a path of at most 107 bytes'}
- &size {form: size, min: 1048576, max: 1125899906842624, want: 'a size from 1Mi to 1Pi, such as 10Gi'}
- &id {form: int, min: 0, max: 4294967294, want: a numeric id such as 1000}
- &protocol {form: word, words: [nfs, iscsi, nvme], want: 'nfs, iscsi or nvme'}
- &protocols {form: list, split: true, required: true, item: *protocol, both: [nfs, iscsi], want: 'nfs, iscsi or both, and optionally nvme'}
- &address {form: address, want: 'a unicast address such as 192.0.2.10 or 2001:db8::10, without a port'}
- &optionalAddress {<<: *address, optional: true}
- &addresses {form: list, split: true, item: *address}
- &optionalPort {form: int, min: 0, max: 65535, want: a port from 1 to 65535}
- &networks {form: list, split: true, item: {form: network, want: a network such as 192.0.2.0/24}}
- &driverName
  form: text
  match: '[a-z]([a-z0-9-]*\.)+[a-z0-9-]*[a-z]'
  never: '\.[.-]|-\.'
  length: 63
  want: a reversed domain of at most 63 characters in lower case, such as io.github.tarn-csi
- &poolName {form: text, quoted: true, match: '[a-z0-9]([a-z0-9_-]*[a-z0-9])?', length: 30, want: 'at most 30 lower-case letters, digits, "-" and "_", such as tank'}
- &poolNames {form: list, split: true, item: {<<: *poolName, match: '(?i)[a-z0-9]([\w-]*[a-z0-9])?'}}
- &pools
  form: list
  item:
    form: map
    needs: [name, parent, addresses]
    keys: &poolKeys
      name: *poolName
      parent:
        form: directory
        match: '[A-Za-z][\w.:-]*(/[\w.:][\w.: -]*)+'
        never: '\.\.|/\.(/|$)'
        length: 80
        want: a dataset below a pool, such as tank/csi, of at most 80 bytes
      addresses: {<<: *addresses, required: true, want: the addresses at which the pool is served}
      iscsiPort: *optionalPort
      nvmePort: *optionalPort
      multipath: *bool
      chap: {form: word, optional: true, words: [derived, secrets, none], want: 'derived, secrets or none'}
- &segment {form: text, match: '[A-Za-z0-9]([\w.-]{0,61}[A-Za-z0-9])?', want: '1 to 63 letters, digits, "-", "_" and ".", such as zone-a'}
- &label {form: text, quoted: true, match: '[A-Za-z0-9]([\w./-]{0,61}[A-Za-z0-9])?', want: '1 to 63 letters, digits, "-", "_", "." and "/", with a letter or digit at both ends'}
- &standbyInterval {form: duration, min: 10, max: 604800, want: a duration from 10s to 7d}
- &machineName {<<: *name, never: '\.[.-]|-\.'}
- &hosts
  form: list
  item:
    form: map
    needs: [name, address, pools]
    keys:
      name: *machineName
      address: *address
      inCluster: *bool
      replicationAddress: *optionalAddress
      directoryPort: *optionalPort
      routerPort: *optionalPort
      pools:
        form: list
        required: true
        want: 'at least one pool, such as {name: tank}'
        item:
          form: map
          needs: [name]
          keys: {<<: *poolKeys, labels: {form: map, names: *label, others: *label}, zone: {<<: *segment, optional: true, quoted: true},
            cordoned: *bool, standbyEvery: *standbyInterval}
      failover:
        form: map
        keys:
          disks: {form: list, item: {form: text, match: '/dev/[\w.:+=/-]{1,120}', want: a device in /dev/disk/by-id}}
          protectedCache: *bool
          witness: *optionalAddress
          watchdog: {form: text, optional: true, match: '(?i:softdog|none)|/dev/[\w.:+=/-]{1,120}', want: 'a device such as /dev/watchdog, softdog or none'}
          timeout: {form: duration, min: 2, max: 15, whole: true, want: whole seconds from 2s to 15s}
          nfsLocks: *bool
          sharedDisks: *bool
- &kmsName {form: text, quoted: true, match: '(?i)[a-z0-9]([\w-]*[a-z0-9])?', length: 30, want: 'at most 30 letters, digits, "-" and "_", such as vault'}
- &kms
  form: list
  item:
    form: map
    needs: [name, endpoint]
    keys:
      name: *kmsName
      endpoint: {<<: *socket, never: '^(unix:)?(//[^/]|/+@)'}
      timeout: {form: duration, min: 0.1, max: 300, want: a duration from 100ms to 5m}
- &withoutPassword
  form: text
  secret: true
  never: '(?i)(https?://|^s3:(//)?)[^/\s]*:([^/\s]|/[^/\s])+@|(://|^\w+:)[^/\s]*:[^/]*@|(^|[.,?&])([\w-]*[-_])?(pass|password|secret|token|key|sig)=|--([\w-]*[-_])?(pass|password|secret|token|key|sig)[= ]|sshpass +-p'
- &backupTarget
  name: {<<: *kmsName, never: '(?i)^(none|true|yes|on|false|no|off|[tyfn01])$', want: 'a name such as offsite, of at most 30 letters, digits, "-" and "_"'}
  installation:
    <<: *kmsName
    optional: true
    never: '(?i)^(all|none|true|yes|on|false|no|off|[tyfn01])$'
    want: 'a name such as production, of at most 30 letters, digits, "-" and "_", other than all, none, on or off'
  repository:
    <<: *withoutPassword
    match: '((local:)?/|(s3|rest|sftp|b2|azure|gs|swift|rclone):\S)\PC*'
    want: 'an address such as s3:https://s3.example.com/bucket, without a password: put credentials into the Secret'
  bandwidthBytes: {form: size, min: 0, max: 1125899906842624, leastNonzero: 65536, want: 'at least 64Ki per second, such as 50Mi, or 0 for no limit'}
  appendOnly: *bool
  disks: {form: word, optional: true, words: [segments, image], want: segments or image}
  timeout: {form: duration, min: 0, max: 86400, leastNonzero: 1, want: a duration from 1s to 24h}
  options:
    form: list
    item: {<<: *withoutPassword, match: '[a-z0-9]+\.[a-z0-9-]+=\PC*', want: 'KEY=VALUE such as s3.region=eu-west-1, without a password: put credentials into the Secret'}
- &ephemeral
  form: map
  keys:
    pool: {<<: *poolName, optional: true}
    defaultBytes: *size
    maxBytes: *size
    maxVolumes: {form: int, min: 1, want: a number of volumes such as 20}
- &policy {form: word, words: [Delete, Retain], want: Delete or Retain}
- &selector {form: map, others: *text}
- &annotations {form: map, others: {form: verbatim, want: a single value}}
- &arguments {form: list, item: {form: text, match: '-.+', want: a flag such as --v=4}}
- &any {form: any}
- &env
  form: list
  item:
    form: env
    needs: [name]
    keys:
      name:
        form: text
        match: '[A-Za-z_][\w.-]*'
        never: '^(DRIVER_NAME|KEY_SECRETS|MOVE_PODS_AFTER|SIDECAR_(ACCOUNT|TOKEN_DIR)|POD_(NAME|UID)|NODE_(NAME|KEY_FILE)|TARN_(CONFIG|MODE|DRIVER_NAME|HOST_ROOT|ENDPOINT|KMS(_KEY_FILE)?|CA_SECRET|HTTP_ADDRESS|(NODE|HOST)_NAME|(MASTER_KEY|NODE_KEY|KEY_SERVICE)_\w+))$'
        want: the name of a variable that the chart does not set from its other values
      value: {form: verbatim, want: a single value}
      valueFrom: {form: map, others: *any}

config: &config
  form: map
  keys:
    endpoint: *socket
    controllerEndpoint: *socket
    mode: {form: word, words: [all, controller, node, router], want: 'all, controller, node or router'}
    driverName: *driverName
    protocols: *protocols
    nodeName: &anyCaseName {form: text, optional: true, match: '(?i)[a-z0-9]([a-z0-9.-]*[a-z0-9])?', never: '\.[.-]|-\.', length: 253, want: a host name}
    hostName: *anyCaseName
    hosts: {form: misplaced, use: hosts}
    sharedCertificates: {form: misplaced, use: hosts}
    sharedSettings: {form: misplaced, use: hosts}
    caSecret: *optionalName
    kmsKeyFile: *optionalPath
    isolation:
      form: map
      keys:
        enabled: *bool
        networkPolicy: *bool
        allow: {form: list, split: true, item: {form: source, want: an address or a network such as 10.42.0.0/24}}
    nodeAddresses: *addresses
    nodeNetworks: *networks
    portalHints: *addresses
    maxVolumesPerNode: {form: int, min: 0, want: 'a number of volumes, or 0 for no limit'}
    topology:
      form: topology
      others: *segment
    zoneFromLabel: *bool
    router: {form: map, others: *any}
    ephemeral: *ephemeral
    pools: *pools
    retiredPools: *poolNames
    kms: *kms
    iqnPrefix: {form: text, optional: true, match: '(?i)iqn\.\d{4}-\d\d\.[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[\w.-]+)*', want: a prefix such as iqn.2026-01.com.example}
    instance: {form: text, optional: true, match: '(?i)[a-z0-9]([a-z0-9.-]*[a-z0-9])?', want: 'a name of letters, digits, "-" and "."'}
    masterKeyFile: *optionalPath
    nodeKeyFile: *optionalPath
    masterKeySecret: *optionalName
    kubeconfig: *optionalPath
    keyService:
      form: map
      keys: {port: *optionalPort, addresses: *addresses, configMap: *name, nodeAccount: *name, hostAccount: *name, dir: *optionalPath}
    directory:
      form: map
      keys:
        address: *any
        servers: *any
        pools: *any
        certDir: *any
        redirectPort: {form: int, min: 1, max: 65535, want: a port from 1 to 65535}
        nfsNetwork: {form: network, match: '[\d.]+/(1?\d|2[0-4])', never: '^(0|127|169\.254|22[4-9]|23\d)\.', want: 'an unused IPv4 network of at least 256 addresses, such as 198.18.0.0/16'}
        nfsNetwork6: {form: network, match: '.*:.*/(\d\d?|1[01]\d|120)', never: '(?i)^(::/|(ff\w|fe[89ab])\w:)', want: 'an unused IPv6 network of at least 256 addresses, such as 2001:2::/64'}
        iscsiOutage: {form: duration, min: 1, max: 86400, whole: true, want: whole seconds from 1s to 24h}
    replication:
      form: map
      keys:
        hosts: *any
        port: {form: int, min: 1, max: 65535, want: a port from 1 to 65535}
        bandwidthBytes: {form: size, min: 0, max: 1125899906842624, want: 'the bytes per second, such as 50Mi, or 0 for no limit'}
        standby: {form: map, others: *any}
    backup:
      form: map
      secret: true
      keys:
        restic: *optionalPath
        targets:
          form: list
          item: {form: map, secret: true, needs: [name, repository, secrets], keys: {<<: *backupTarget, secrets: {<<: *path, secret: true}}}
    hostRoot: *optionalPath
    stateDir: *path
    runDir: *path
    httpAddress: {form: listener, optional: true, want: 'a port from 1 to 65535, such as 9805, or ADDRESS:PORT with a literal address'}
    volumeMetricsLimit: {form: int, min: 0, want: 'a number of volumes, or 0 to disable their metrics'}
    otlpEndpoint: {form: text, optional: true, match: '(?i)https?://[^\s/@?#]*:\d+/*', want: 'http://HOST:PORT or https://HOST:PORT'}
    events: *bool
    deleteForeignSnapshots: *bool
    closeParents: *bool
    defaultKeepDeleted: {form: duration, min: 0, leastNonzero: 3600, max: 315360000, want: '0, or a duration with a unit from 1h to 3650d, such as 7d'}
    allowUnsafeCloning: *bool
    allowUnsafeCounters: *bool
    importFrom: {form: list, split: true, item: {form: text, match: '[A-Za-z][A-Za-z0-9_.:-]*(/[A-Za-z0-9_.:][A-Za-z0-9_.:-]*)*/*', want: 'the name of a dataset, such as tank/k8s'}}
    operationTimeout: {form: duration, min: 1, max: 3600, want: a duration from 1s to 1h}
    reconcileInterval: {form: duration, min: 1, max: 86400, want: a duration from 1s to 24h}
    iscsiOutage: {form: duration, min: 1, max: 86400, whole: true, want: whole seconds from 1s to 24h}
    nvmeAuthentication: {form: word, optional: true, words: [required, none], want: required or none}
    trimInterval: {form: duration, min: 0, max: 7776000, want: 'a duration of up to 90d, or 0'}
    tuneVolumes: *bool
    localOnly: *bool
    logLevel: {form: word, words: [trace, debug, info, warn, warning, error], want: 'debug, info, warning or error'}
    logFormat: {form: word, words: [text, json], want: text or json}

parameters: &parameters
  pool: {form: text, quoted: true, match: '(?i)[a-z0-9]([\w-]*[a-z0-9])?', want: the name of a pool}
  poolSelector: {form: poolSelector, label: *label, quoted: true, length: 1024, want: 'terms such as "media=ssd,rack!=b", or "*" for all pools'}
  protocol: *protocol
  fsType: {form: word, words: [ext4, ext3, xfs, nfs, nfs4], want: 'ext4, ext3, xfs or nfs'}
  thin: *bool
  keepDeleted: {mutable: true, form: duration, zero: '(?i)^(false|no|off|f|n)$', unclear: '^[\d.]*[1-9][\d.]*$|M$', min: 0, max: 315360000, want: '0, or a duration with a unit such as 30m, 12h or 7d, of at most 3650d'}
  snapshots: &schedule
    form: text
    mutable: true
    match: '(?i)none|false|no|off|[fn0]|[,;\s]*((keep[-_]?)?(last|hourly|hours|daily|days|weekly|weeks|monthly|months|yearly|years)\s*[=:]\s*\d{1,4}([,;\s]+|$))+'
    # A period is given twice, or no period is above 0.
    never: '(?is)last.*last|hour.*hour|da[iy].*da[iy]|week.*week|month.*month|year.*year|^[,;\s]*(([a-z_-]*last\s*[=:]\s*\d+|[a-z_-]+\s*[=:]\s*0+)[,;\s]*)+$'
    want: 'none, or a schedule such as "hourly=24,daily=7"'
  backup: {form: text, mutable: true, match: '[^=:/\s]+', want: 'the name of a backup target, or none'}
  backups: *schedule
  rebind: {<<: *bool, mutable: true}
  localAccess: {<<: *bool, mutable: true}
  cloneMode: {form: word, words: [linked, full], want: linked or full}
  encryption: {form: switch, meansOn: aes-256-gcm, match: 'on|off', want: on or off}
  kms: {form: text, quoted: true, match: '(?i)[a-z0-9]([\w-]*[a-z0-9])?', want: the name of a KMS}
  relock: {form: text, match: '(?i)never|on[_-]?unpublish|true|yes|on|false|no|off|[tyfn01]', want: never or onUnpublish}
  mountOptions:
    form: mountOptions
    length: 1024
    want: &mountAdvice options separated by commas, such as "hard,noatime", without -o, bind, move, remount or loop
  squash: {form: text, protocol: nfs, match: '(?i)none|root|all|(no[_-]root|root|all)[_-]squash', want: 'none, root or all'}
  anonuid: {<<: *id, protocol: nfs}
  anongid: {<<: *id, protocol: nfs}
  uid: *id
  gid: *id
  mode: {form: mode, match: '(0[oO])?0*[0-7]{1,4}', want: 'an octal mode in quotes, such as "0775"'}
  zfs.compression:
    form: switch
    literal: '^\d'
    mutable: true
    match: 'on|off|lz4|lzjb|zle|gzip(-[1-9])?|zstd(-([1-9]|1\d))?|zstd-fast(-([1-9]0?|100|500|1000))?'
    want: on, off, lz4, lzjb, zle, gzip, gzip-1 to gzip-9, zstd, zstd-1 to zstd-19 or zstd-fast
  zfs.recordsize: {form: size, block: true, protocol: nfs, mutable: true, min: 512, max: 1048576, want: a power of two from 512 to 1M}
  zfs.volblocksize: {form: size, block: true, protocol: iscsi, min: 512, max: 131072, want: a power of two from 512 to 128K}
  zfs.sync: {form: word, mutable: true, words: [standard, always, disabled], want: 'standard, always or disabled'}
  zfs.logbias: {form: word, mutable: true, words: [latency, throughput], want: latency or throughput}
  zfs.atime: {form: switch, protocol: nfs, mutable: true, match: 'on|off', want: on or off}
  zfs.xattr: {form: switch, protocol: nfs, match: 'on|off|sa|dir', want: 'on, off, sa or dir'}
  zfs.acltype: {form: switch, literal: '.', protocol: nfs, match: 'off|noacl|posix|posixacl', want: off or posix}
  zfs.copies: {form: int, mutable: true, min: 1, max: 3, want: '1, 2 or 3'}
  zfs.dedup: {form: switch, mutable: true, match: 'on|off|verify|(sha256|sha512|skein)([, ]+verify)?|edonr[, ]+verify', want: 'on, off, verify, sha256, sha512 or skein'}
  zfs.primarycache: &cache {form: word, mutable: true, words: [all, none, metadata], want: 'all, none or metadata'}
  zfs.secondarycache: *cache
  zfs.checksum: {form: switch, mutable: true, match: 'on|off|fletcher[24]|sha256|noparity|sha512|skein|edonr', want: 'on, off, fletcher4, sha256, sha512, skein or edonr'}

values:
  form: map
  others: *any
  keys:
    global:
      form: map
      others: *any
      keys:
        imageRegistry: {form: directory, optional: true, match: '([\w.-]+|\[[\da-fA-F:]+\])(:\d+)?(/[\w.-]+)*', want: 'a registry such as registry.example.com or registry.example.com/mirror, without https://'}
    commonLabels: *selector
    extraEnv: *env
    seLinuxOptions: {form: map, keys: {user: *text, role: *text, type: *text, level: *text}}
    protocols: *protocols
    nameSuffix: {form: text, match: '(-[a-z0-9-]*[a-z])?', length: 20, want: 'a suffix such as -nfs that has at most 20 characters and ends in a letter'}
    driverName: {<<: *driverName, optional: true}
    pools: *pools
    retiredPools: *poolNames
    nodeNetworks: *networks
    portalHints: *addresses
    defaults: {form: word, optional: true, words: ["0.4", "0.6"], want: 'empty, unless the installation has been made with "0.6" or "0.4"'}
    localAccess: *bool
    localOnly: *bool
    movePodsAfter: {form: duration, zero: '(?i)^(never|false|no|off)$', min: 0, leastNonzero: 1, max: 86400, whole: true, want: 'never, or whole seconds from 1s to 24h'}
    hosts: *hosts
    sharedCertificates: *bool
    replication: {form: misplaced, use: hosts or controllerConfig.replication}
    isolation: {form: misplaced, use: nodeConfig.isolation}
    iscsiOutage: {form: misplaced, use: nodeConfig.iscsiOutage}
    nvmeAuthentication: {form: misplaced, use: controllerConfig.nvmeAuthentication}
    directory:
      form: map
      others: *any
      keys:
        address: {form: misplaced, use: hosts}
        iscsiOutage: {form: misplaced, use: nodeConfig.directory.iscsiOutage}
    controllerConfig: *config
    nodeConfig: *config
    routerConfig: *config
    image:
      form: map
      keys:
        repository: {form: text, match: '\S+', never: ':[^/@]*$', want: 'an image without a tag, such as registry.example.com/tarn: put the tag into image.tag'}
        tag: {form: text, quoted: true, match: '\S*', want: a tag such as v1.0.0}
        pullPolicy: {form: word, optional: true, words: [Always, IfNotPresent, Never], want: 'Always, IfNotPresent or Never'}
    imagePullSecrets: {form: list, item: {form: map, keys: {name: *optionalName}}}
    sidecars: {form: map, others: *image}
    sidecarArgs:
      form: map
      keys: {provisioner: *arguments, attacher: *arguments, resizer: *arguments, snapshotter: *arguments, registrar: *arguments, livenessProbe: *arguments}
    metrics:
      form: map
      keys:
        enabled: *bool
        podMonitor:
          form: map
          keys: {enabled: *bool, labels: *selector, interval: {form: text, optional: true, match: '(\d+h)?(\d+m)?(\d+s)?', want: a duration such as 30s}}
        prometheusRule: &monitoringObject {form: map, keys: {enabled: *bool, labels: *selector}}
        dashboard: *monitoringObject
    controller:
      form: map
      others: *any
      keys: {enabled: *bool, nodeName: *optionalName, nodeSelector: *selector, priorityClassName: *optionalName,
        legacyStorageHostLabel: {form: bool, never: 'true', want: 'removed, because any node could obtain the master key: set controller.nodeName instead'},
        podLabels: *selector, podAnnotations: *annotations, extraEnv: *env, podDisruptionBudget: {form: map, keys: {enabled: *bool}}}
    router:
      form: map
      others: *any
      keys:
        enabled: *bool
        nodeNames: {form: list, split: true, item: *machineName}
        replicas: {form: int, optional: true, min: 0, want: a number of pods such as 2}
        hostNetwork: *bool
        keyServiceAddresses: *addresses
        nodeSelector: *selector
        priorityClassName: *optionalName
        podLabels: *selector
        podAnnotations: *annotations
        extraEnv: *env
        podDisruptionBudget: {form: map, keys: {enabled: *bool}}
    node:
      form: map
      others: *any
      keys:
        nodeSelector: *selector
        priorityClassName: *optionalName
        podLabels: *selector
        podAnnotations: *annotations
        extraEnv: *env
        kubeletDir: {form: directory, match: '/.*[^/\s]', want: an absolute path such as /var/lib/kubelet}
    ports: {form: map, others: *port}
    chap: {form: map, keys: {masterKeySecret: *name, nodeKeysSecret: *name, nodeKeyOnHost: *bool, secretsNamespace: {<<: *optionalName, never: '\.'}}}
    events: *bool
    snapshots: {<<: *bool, optional: true}
    ephemeral: *ephemeral
    csiDriver:
      form: map
      others: *bool
      keys:
        fsGroupPolicy: {form: word, words: [None, File, ReadWriteOnceWithFSType], want: 'None, File or ReadWriteOnceWithFSType'}
        nodeAllocatableUpdatePeriodSeconds: {form: int, min: 0, never: '^[1-9]$', want: '0, or at least 10'}
    defaultStorageClass: {form: text, want: the name of a class}
    commonParameters: &classParameters {form: parameters, keys: *parameters}
    storageClasses: &storageClasses
      form: list
      item:
        form: map
        keys:
          name: *name
          default: *bool
          defaultClass: *bool
          allowVolumeExpansion: *bool
          parameters: *classParameters
          fallbackParameters: *classParameters
          secrets: {form: map, others: {form: noSecret}}
          mountOptions: {form: mountFlags, item: *text, want: *mountAdvice}
          labels: *selector
          annotations: *annotations
          reclaimPolicy: *policy
          volumeBindingMode: {form: word, words: [Immediate, WaitForFirstConsumer], want: Immediate or WaitForFirstConsumer}
    kms: *kms
    backup:
      form: map
      keys:
        resticImage: {<<: *image, optional: true}
        targets:
          form: list
          item: {form: map, secret: true, needs: [name, repository, secret], keys: {<<: *backupTarget, secret: {<<: *name, secret: true, want: the name of a Secret}}}
    kmsProvider: {form: map, keys: {enabled: *bool, secret: *name, storageClasses: *storageClasses}}
    snapshotClasses: {form: list, item: {form: map, keys: {name: *name, default: *bool, labels: *selector, annotations: *annotations, deletionPolicy: *policy}}}
    attributesClasses: {form: list, item: {form: map, keys: {name: *name, parameters: {form: parameters, onlyMutable: true, keys: *parameters}}}}

# The requests that are empty in values.yaml. They follow from the footprint in docs/performance.md. The sidecars of a pod share
# one value, so it covers their average.
requests:
  controller: {resources: {cpu: 35m, memory: 64Mi}, sidecarResources: {cpu: 3m, memory: 48Mi}}
  router: {resources: {cpu: 10m, memory: 56Mi}, sidecarResources: {cpu: 3m, memory: 48Mi}}
  node: {resources: {cpu: 20m, memory: 56Mi}, sidecarResources: {cpu: 1m, memory: 16Mi}}

# The classes that the values `localAccess` and `defaults` change.
shippedClasses: [tarn-nfs, tarn-ext4, tarn-xfs, tarn-nfs-copy, tarn-ext4-copy, tarn-nvme, tarn-nfs-encrypted, tarn-ext4-encrypted]

# The values of one host, which `hosts` supersedes.
superseded: [pools, controller.nodeName, controllerConfig.pools, nodeConfig.pools]

# The values with which 0.6.0 connected machines without `hosts`, and those that did nothing by themselves (templates/_replaced.tpl).
replaced: [directory.servers, router.pools, controllerConfig.router.port, controllerConfig.replication.hosts, controllerConfig.replication.standby.host,
  controllerConfig.directory.address, controllerConfig.directory.servers, controllerConfig.directory.pools,
  nodeConfig.directory.servers, nodeConfig.directory.pools]
replacedCompanions: [controllerConfig.router, controllerConfig.replication.standby]

# The values that have no effect in any layout, by the reason.
ignored:
  the chart sets it: [controllerConfig.mode, controllerConfig.endpoint, controllerConfig.hostRoot, controllerConfig.masterKeyFile,
    nodeConfig.mode, nodeConfig.endpoint, nodeConfig.hostRoot, nodeConfig.nodeName, nodeConfig.nodeKeyFile,
    routerConfig.mode, routerConfig.endpoint, routerConfig.runDir, controllerConfig.hostName, routerConfig.hostName, routerConfig.caSecret]
  use driverName: [controllerConfig.driverName, nodeConfig.driverName, routerConfig.driverName]
  use chap.masterKeySecret: [controllerConfig.masterKeySecret]
  move it to nodeConfig: [controllerConfig.isolation, controllerConfig.iscsiOutage, controllerConfig.maxVolumesPerNode,
    controllerConfig.nodeAddresses, routerConfig.isolation, routerConfig.iscsiOutage]
  move it to controllerConfig: [nodeConfig.nvmeAuthentication, nodeConfig.replication, nodeConfig.backup, nodeConfig.kms, routerConfig.backup, routerConfig.kms,
    nodeConfig.defaultKeepDeleted, routerConfig.defaultKeepDeleted]
