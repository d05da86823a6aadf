// Package auth groups the keys and credentials.
//
//   - chap derives the passwords of iSCSI.
//   - certs provides mutual TLS, and grpctls adapts it to gRPC.
//   - kms wraps the keys of encrypted volumes with a Kubernetes KMS v2 plugin.
//
// These packages do not decide who gets a key or when. That is the job of pkg/kube/keyservice for CHAP,
// of pkg/fleet/machines for certificates, and of pkg/controller/keyring for encrypted volumes.
package auth
