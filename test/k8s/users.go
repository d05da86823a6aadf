package main

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"os"
	"strings"
)

// The API server's addresses on the host and from the guest. The guest reaches the host at
// the address of the "kubernetes" Service, so pods need no kube-proxy.
const (
	services     = "10.99.0.0/24"
	server       = "https://127.0.0.1:443"
	guestsServer = "https://10.99.0.1:443"
)

// nodeName is the storage host. lateNode joins after the installation, and has the pool for a while.
const nodeName, lateNode = "storage-1", "storage-2"

// workerNode takes the place of lateNode where the manual has a node without a pool.
const workerNode = "worker-1"

var addresses = map[string]string{nodeName: "192.0.2.10", lateNode: "192.0.2.11", workerNode: "192.0.2.20"}

// users lists the names and groups of the users that get a static token.
var users = map[string]string{
	"admin":              `admin,1,"system:masters"`,
	"controller-manager": "system:kube-controller-manager,2",
	"scheduler":          "system:kube-scheduler,3",
	workerNode:           "system:node:" + workerNode + `,6,"system:nodes"`,
	lateNode:             "system:node:" + lateNode + `,5,"system:nodes"`,
	nodeName:             "system:node:" + nodeName + `,4,"system:nodes"`,
}

// writeTokens writes the API server's token file and service account signing key.
func (c *cluster) writeTokens() error {
	var list strings.Builder
	c.tokens = map[string]string{}
	for user, rest := range users {
		c.tokens[user] = rand.Text()
		fmt.Fprintf(&list, "%s,%s\n", c.tokens[user], rest)
	}
	if err := os.WriteFile(c.path("tokens.csv"), []byte(list.String()), 0o600); err != nil {
		return err
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	block := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	return os.WriteFile(c.path("accounts.key"), block, 0o600)
}

// writeKubeconfig writes a user's kubeconfig. The API server's certificate must already
// exist.
func (c *cluster) writeKubeconfig(user, server, token string) error {
	authority, err := os.ReadFile(c.path("apiserver/apiserver.crt"))
	if err != nil {
		return err
	}
	type object = map[string]any
	text, err := json.Marshal(object{
		"apiVersion": "v1", "kind": "Config", "current-context": "it",
		"clusters": []object{{"name": "it", "cluster": object{"server": server, "certificate-authority-data": authority}}},
		"users":    []object{{"name": "it", "user": object{"token": token}}},
		"contexts": []object{{"name": "it", "context": object{"cluster": "it", "user": "it"}}},
	})
	if err != nil {
		return err
	}
	return os.WriteFile(c.kubeconfig(user), text, 0o600)
}
