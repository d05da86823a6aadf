apiVersion: apps/v1
kind: StatefulSet
metadata: {name: WRITER}
spec:
  selector: {matchLabels: {writer: WRITER}}
  template:
    metadata: {labels: {writer: WRITER}}
    spec:
      hostNetwork: true # there is no network plugin
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The fsGroup is also the primary group, because Debian's NFS server drops all others (manage-gids).
      securityContext: {runAsUser: 65534, runAsGroup: 2000, fsGroup: 2000, fsGroupChangePolicy: OnRootMismatch}
      containers:
      # There is no registry, so PostgreSQL and its libraries come from the node.
      - name: writer
        image: busybox:1.37
        env:
        - {name: PATH, value: "/usr/bin:/bin:/tmp/bin"}
        - {name: LD_LIBRARY_PATH, value: /postgres/usr/lib/x86_64-linux-gnu}
        - {name: PGDATA, value: /data/cluster}
        - {name: PGHOST, value: /tmp}
        - {name: PGDATABASE, value: postgres}
        - {name: TZ, value: UTC0}
        # The server gets no time to shut down, so each move depends on its log. psql prints a record after the commit.
        command:
        - bash
        - -ec
        - |
          trap 'exit 0' TERM
          ln -s /postgres/usr/lib/postgresql/*/bin /tmp/bin
          if [ ! -d $PGDATA ]; then
            initdb --data-checksums --wal-segsize=1 --no-locale --no-sync
            sync --file-system $PGDATA
          fi
          rm -f $PGDATA/postmaster.pid
          pg_ctl start --timeout=600 -o "-h '' -k /tmp -B 16MB --jit=off --autovacuum=off --recovery_init_sync_method=syncfs"
          psql -c 'create table if not exists records (id uuid primary key)'
          psql -qAt <<<'insert into records values (gen_random_uuid()) returning id \watch 1' >>/journal/WRITER &
          wait $!
        volumeMounts:
        - {name: data, mountPath: /data, subPath: database}
        - {name: journal, mountPath: /journal}
        - {name: postgres, mountPath: /postgres, readOnly: true}
        - {name: passwd, mountPath: /etc/passwd, readOnly: true}
        - {name: usr, mountPath: /usr, readOnly: true}
        - {name: bin, mountPath: /bin, readOnly: true}
        - {name: lib, mountPath: /lib, readOnly: true}
        - {name: lib64, mountPath: /lib64, readOnly: true}
      volumes:
      - {name: journal, hostPath: {path: /run/journal, type: Directory}}
      - {name: postgres, hostPath: {path: /mnt/postgres}}
      - {name: passwd, hostPath: {path: /etc/passwd}}
      - {name: usr, hostPath: {path: /usr}}
      - {name: bin, hostPath: {path: /bin}}
      - {name: lib, hostPath: {path: /lib}}
      - {name: lib64, hostPath: {path: /lib64}}
  volumeClaimTemplates:
  - metadata: {name: data}
    spec:
      storageClassName: CLASS
      accessModes: [ReadWriteOnce]
      resources: {requests: {storage: 256Mi}}
