pools:
  - name: {{lower .Pool | printf "%q"}}
    parent: {{.Pool}}/csi
    addresses: [{{.Addresses}}]
directory:
  address: "9806"
  servers: [{{.Addresses}}]
