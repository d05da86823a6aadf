backup:
  resticImage: restic/restic:0.20.0
  targets:
  # For a guest, this address is the loopback of the test.
  - {name: offsite, repository: "s3:http://10.99.0.1:9000/backups", secret: offsite, installation: production}
commonParameters: {backup: offsite}
