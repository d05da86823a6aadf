package keyservice

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// connections has room for all nodes of a large cluster to start at once. A node needs one connection.
var connections = limit.Connections{Total: 1024, PerAddress: 8}

// maxReviews limits the concurrent TokenReview requests to the API server.
const maxReviews = 64

// serve answers nodes until ctx ends or the listener fails. Meanwhile it regularly restores
// the addresses and the certificate in the ConfigMap, because a deployment tool can erase
// them.
func (k *Keeper) serve(ctx context.Context) error {
	identity, text, err := certificate(k.Master)
	if err != nil {
		return err
	}
	l, err := k.Listen()
	if err != nil {
		return fmt.Errorf("cannot serve node keys: %w: choose another --key-service-port (Helm: ports.keyService)", err)
	}
	var addresses []string
	for _, host := range k.Hosts {
		addresses = append(addresses, net.JoinHostPort(host, strconv.Itoa(l.Addr().(*net.TCPAddr).Port)))
	}
	mux := http.NewServeMux()
	reviews := semaphore.NewWeighted(maxReviews)
	mux.HandleFunc("GET "+keyPath, func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		if reviews.Acquire(ctx, 1) != nil {
			http.Error(w, "the key service is busy", http.StatusServiceUnavailable)
			return
		}
		defer reviews.Release(1)
		k.answer(w, r.WithContext(ctx))
	})
	server := &http.Server{
		Handler: mux, ReadTimeout: limit.HandshakeTimeout, WriteTimeout: requestTimeout, MaxHeaderBytes: maxMessageBytes, ConnState: limit.TrackHTTP,
		ErrorLog: log.New(io.Discard, "", 0), // a node logs its own failed handshakes
	}
	server.SetKeepAlivesEnabled(false)
	ctx, cancel := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() {
		defer cancel()
		served <- server.Serve(tls.NewListener(connections.Listener(l, k.Log), &tls.Config{Certificates: []tls.Certificate{identity}, MinVersion: tls.VersionTLS13}))
	}()
	for range backoff.Attempts(ctx) {
		err := k.API.FillConfigMap(ctx, k.ConfigMap, map[string]string{certificateFile: text, addressesFile: strings.Join(addresses, " ")})
		k.report(ctx, ReasonKeyServiceUnavailable, apiError("update the ConfigMap "+k.ConfigMap, err))
	}
	return errors.Join(server.Close(), <-served)
}

// answer sends the caller the key of its node. The node is determined only from the token.
func (k *Keeper) answer(w http.ResponseWriter, r *http.Request) {
	token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !ok {
		http.Error(w, "the request has no token", http.StatusUnauthorized)
		return
	}
	node, err := k.API.NodeOfToken(r.Context(), token, audience, k.NodeAccount)
	if err = apiError("identify the node", err); err == nil {
		node, err = volume.NodeName(node)
	}
	if err == nil {
		// Send no key while a pool rejects the master key. The node would replace its working
		// key with a wrong one.
		err = k.Pools.MasterKeyError()
	}
	switch {
	case errors.Is(err, kube.ErrTokenRefused):
		http.Error(w, err.Error(), http.StatusForbidden)
		return
	case err != nil:
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	entry := k.Log.WithField("node", node).WithField("address", r.RemoteAddr)
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(grant{Node: node, Key: chap.NodeKey(k.Master, node).Hex()}); err != nil {
		entry.WithError(err).Warn("cannot send a node its CHAP key")
		return
	}
	entry.Info("sent a node its CHAP key")
}
