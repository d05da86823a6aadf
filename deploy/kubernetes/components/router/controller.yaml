# Behind a router, the controller is a storage host without sidecars, key service or events.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: tarn-controller}
spec:
  template:
    spec:
      containers:
      - name: tarn
        env:
        - {name: TARN_DIRECTORY_ADDRESS, value: ":9806"}
        - {name: TARN_DIRECTORY_CERT_DIR, value: /etc/tarn/certs}
        - {name: TARN_ROUTER_PORT, value: "9802"}
        - {name: TARN_EVENTS, value: "false"}
        - {name: TARN_KEY_SERVICE_PORT, $patch: delete}
        - {name: TARN_KEY_SERVICE_CONFIG_MAP, $patch: delete}
        - {name: TARN_KEY_SERVICE_NODE_ACCOUNT, $patch: delete}
        ports:
        - {name: directory, containerPort: 9806, hostPort: 9806, protocol: TCP}
        readinessProbe:
          httpGet: null
          tcpSocket: {host: 127.0.0.1, port: 9806}
        volumeMounts:
        - {name: certs, mountPath: /etc/tarn/certs, readOnly: true}
      - {name: csi-provisioner, $patch: delete}
      - {name: csi-attacher, $patch: delete}
      - {name: csi-resizer, $patch: delete}
      - {name: csi-snapshotter, $patch: delete}
      - {name: liveness-probe, $patch: delete}
      volumes:
      - name: certs
        secret: {secretName: tarn-directory-host, defaultMode: 0400}
