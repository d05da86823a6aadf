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
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/limit"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/status"
	"github.com/tarn-csi/tarn/pkg/volume"
)

// connections has room for all nodes of a large cluster to start at once. A node needs one connection.
var connections = limit.Connections{Total: 1024, PerAddress: 8}

// maxReviews limits the concurrent TokenReview requests to the API server.
const maxReviews = 64

// serve answers nodes until ctx ends or the listener fails. Meanwhile it regularly restores
// the addresses and the certificate in the ConfigMap, because a deployment tool can erase
// them.
func (k *Keeper) serve(ctx context.Context, identity chap.Key) error {
	var current atomic.Pointer[tls.Certificate]
	var published string
	present := func(identity chap.Key) error {
		cert, text, err := certificate(identity)
		if err == nil {
			current.Store(&cert)
			published = text
		}
		return err
	}
	if err := present(identity); err != nil {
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
	handle := func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()
		if reviews.Acquire(ctx, 1) != nil {
			http.Error(w, "the key service is busy", http.StatusServiceUnavailable)
			return
		}
		defer reviews.Release(1)
		k.answer(w, r.WithContext(ctx))
	}
	mux.HandleFunc("GET "+keyPath, handle)
	mux.HandleFunc("GET "+zonePath, handle)
	if k.Authority != nil {
		mux.HandleFunc("GET "+certificatePath, handle)
		mux.HandleFunc("GET "+foundingPath, handle)
	}
	server := &http.Server{
		Handler: mux, ReadTimeout: limit.HandshakeTimeout, WriteTimeout: requestTimeout, MaxHeaderBytes: maxMessageBytes, ConnState: limit.TrackHTTP,
		ErrorLog: log.New(io.Discard, "", 0), // a node logs its own failed handshakes
	}
	server.SetKeepAlivesEnabled(false)
	ctx, cancel := context.WithCancel(ctx)
	served := make(chan error, 1)
	go func() {
		defer cancel()
		served <- server.Serve(tls.NewListener(connections.Listener(l, k.Log), &tls.Config{
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return current.Load(), nil }, MinVersion: tls.VersionTLS13,
		}))
	}()
	for range backoff.Attempts(ctx) {
		if identity = k.identity(ctx); identity == nil { // it changes when a router gets its master key
			continue
		}
		if err := present(identity); err != nil {
			return errors.Join(err, server.Close(), <-served)
		}
		k.report(ctx, status.KeyServiceUnavailable, k.announce(ctx, map[string]string{certificateFile: published, addressesFile: strings.Join(addresses, " ")}))
	}
	return errors.Join(server.Close(), <-served)
}

func (k *Keeper) announce(ctx context.Context, entries map[string]string) (err error) {
	if k.Authority != nil {
		if entries[stampFile], err = k.Authority.Stamp(ctx); err != nil {
			return err
		}
	}
	return apiError("update the ConfigMap "+k.ConfigMap, k.API.FillConfigMap(ctx, k.ConfigMap, entries))
}

// answer sends the caller the key, the zone or the certificate of its node. The node is determined only from the token.
func (k *Keeper) answer(w http.ResponseWriter, r *http.Request) {
	token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if !ok {
		http.Error(w, "the request has no token", http.StatusUnauthorized)
		return
	}
	var g grant
	role, account := k.roleOf(r)
	object, err := k.API.NodeOfToken(r.Context(), token, audience, account)
	if err = apiError("identify the node", err); err == nil {
		g.Node, err = volume.NodeName(object)
	}
	if err == nil && k.Authority != nil {
		err = k.Authority.Admit(r.Context(), g.Node)
	}
	subject := "CHAP key"
	switch {
	case err != nil:
	case r.URL.Path == zonePath:
		subject = "zone"
		g.Zone, err = k.zoneOf(r.Context(), object)
	case r.URL.Path == certificatePath:
		subject = "certificate"
		g.Identity, err = k.certificateOf(r, role, g.Node)
	case r.URL.Path == foundingPath:
		subject = "confirmation of the master key"
		err = k.foundMaster(r.Context(), g.Node)
	default:
		g.Key, err = k.keyOf(g.Node)
	}
	if err != nil {
		http.Error(w, err.Error(), statusOf(err))
		return
	}
	entry := k.Log.WithField("node", g.Node).WithField("address", r.RemoteAddr)
	w.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(w).Encode(g); err != nil {
		entry.WithError(err).Warn("cannot send a node its " + subject)
		return
	}
	entry.Info("sent a node its " + subject)
}

func statusOf(err error) int {
	switch {
	case errors.Is(err, kube.ErrTokenRefused):
		return http.StatusForbidden
	case errors.Is(err, errNoMaster):
		return http.StatusGone
	}
	return http.StatusServiceUnavailable
}

// keyOf fails while the pools reject the master key. The node would replace its working key with a wrong one.
func (k *Keeper) keyOf(node string) (string, error) {
	k.mu.Lock()
	master := k.Master
	k.mu.Unlock()
	if master == nil {
		return "", errNoMaster
	}
	check := k.Pools.MasterKeyError
	if k.Router != nil {
		check = k.Router.CheckKey
	}
	if err := check(); err != nil {
		return "", err
	}
	return chap.NodeKey(master, node).Hex(), nil
}

func (k *Keeper) zoneOf(ctx context.Context, object string) (string, error) {
	labels, err := k.API.NodeLabels(ctx, object)
	return labels[volume.ZoneKey], apiError("read the Node "+object, err)
}
