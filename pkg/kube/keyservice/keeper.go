package keyservice

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/retry"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/pkg/status"
)

// SecretEntry is the entry of the Secret that holds the master key.
const SecretEntry = "master.key"

// backoff paces all loops of this package.
var backoff = retry.Backoff{First: 200 * time.Millisecond, Max: 15 * time.Second}

// Pools is the part of the controller service that uses the master key.
type Pools interface {
	EarlierKeyUser(ctx context.Context) (string, error)
	SetMasterKey(chap.Key)
	MasterKeyError() error
}

// Keeper obtains the master key and serves the keys of the nodes.
type Keeper struct {
	API   *kube.Client
	Pools Pools
	// Router and Authority are nil on a storage host. Only the pods of HostAccount get a host's certificate.
	Router      Router
	Authority   Authority
	HostAccount string
	// Founder is the name of another host, if only that host may decide to create the master key.
	Founder string
	// Enroller is set in the pod of a listed host. Such a pod may create no Secret, so a router creates the master key for it.
	Enroller *Enroller
	// Master is the key from the key file. If Master is nil, Run reads or creates the Kubernetes
	// Secret named by Secret, and passes its key to Pools.
	Master chap.Key
	Secret string
	// Listen opens the service's port. If Listen is nil, no node keys are served.
	Listen func() (net.Listener, error)
	// Hosts are the IP addresses at which nodes reach that port.
	Hosts                  []string
	ConfigMap, NodeAccount string
	Log                    logrus.FieldLogger

	// mu also guards Master against the handlers, because only Run changes it.
	mu       sync.Mutex
	problems status.Keys
}

// Run obtains the master key if necessary, and then serves node keys until ctx ends. It
// retries after each failure.
func (k *Keeper) Run(ctx context.Context) {
	for range backoff.Attempts(ctx) {
		switch identity := k.identity(ctx); {
		case identity != nil && k.Listen != nil:
			k.report(ctx, status.KeyServiceUnavailable, k.serve(ctx, identity))
		case k.Master != nil && k.Listen == nil:
			return
		}
	}
}

// identity returns the secret from which the service's certificate derives, or nil after a failure.
func (k *Keeper) identity(ctx context.Context) chap.Key {
	key := k.keyOrSharedSecret(ctx)
	if key == nil || k.Authority == nil {
		return key
	}
	// Each host has the master key, but must not be able to give the pods another CA.
	secret, err := k.Authority.DeriveSecret("key service " + key.Fingerprint())
	if err != nil {
		k.report(ctx, status.KeyServiceUnavailable, err)
	}
	return secret
}

// keyOrSharedSecret obtains the master key if necessary, and returns nil after a failure.
func (k *Keeper) keyOrSharedSecret(ctx context.Context) chap.Key {
	if k.Master != nil {
		return k.Master
	}
	master, err := k.obtainMaster(ctx)
	if errors.Is(err, errNoMaster) {
		k.report(ctx, status.MasterKeyMissing, k.checkUnneeded(ctx))
		// All routers must present the same certificate, so that pods still get their own certificates and zones.
		shared, err := k.Authority.DeriveSecret("key service")
		if err != nil {
			k.report(ctx, status.KeyServiceUnavailable, err)
		}
		return shared
	}
	if errors.Is(err, errNotEnrolled) { // normal in the first minutes, and the Enroller logs its failures
		return nil
	}
	if k.report(ctx, status.MasterKeyMissing, err); err != nil {
		return nil
	}
	k.Pools.SetMasterKey(master)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.Master = master
	return master
}

// Problems returns a message for each event reason. An empty message means that the problem
// is absent.
func (k *Keeper) Problems() status.Keys {
	all := status.Keys{status.MasterKeyRefused: message(k.Pools.MasterKeyError())}
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.Copy(all, k.problems)
	return all
}

func message(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// report records the result of a step, and logs an error once.
func (k *Keeper) report(ctx context.Context, reason status.Reason, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.problems == nil {
		k.problems = status.Keys{}
	}
	if err != nil && ctx.Err() == nil && k.problems[reason] != err.Error() {
		k.Log.WithError(err).WithField("reason", reason).Error("CHAP keys are not available")
	}
	k.problems[reason] = message(err)
}

func (k *Keeper) obtainMaster(ctx context.Context) (chap.Key, error) {
	if k.Router != nil && k.Secret == "" {
		return nil, errNoMaster
	}
	key, err := k.readMaster(ctx)
	switch {
	case kube.StatusCode(err) != http.StatusNotFound:
		return key, err
	case k.Router != nil:
		return nil, errNoMaster
	}
	return k.createMaster(ctx)
}

func (k *Keeper) readMaster(ctx context.Context) (chap.Key, error) {
	data, err := k.API.ReadSecret(ctx, k.Secret)
	if err != nil {
		return nil, apiError("read the Secret "+k.Secret, err)
	}
	key, err := chap.ParseKey(string(data[SecretEntry]))
	if err != nil {
		return nil, fmt.Errorf("the Secret %s has no valid entry %s: restore the Secret from your backup", k.Secret, SecretEntry)
	}
	return key, nil
}

// createMaster creates the Secret if no pool has used another key. The request can fail
// although the Secret exists, if the response is lost or another controller was faster. The
// next attempt of Run then reads that Secret.
func (k *Keeper) createMaster(ctx context.Context) (chap.Key, error) {
	if k.Founder != "" {
		return nil, fmt.Errorf("the Secret %s is missing, and its key comes from the first host: start or join %s, or restore the saved keys", k.Secret, k.Founder)
	}
	pool, err := k.Pools.EarlierKeyUser(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot create the master key until every pool is readable: %w", err)
	}
	if pool != "" {
		return nil, fmt.Errorf("the Secret %s is missing, and a new key would cut the iSCSI sessions of pool %q: restore the Secret from your backup, or follow \"Rotate CHAP keys\" in the manual", k.Secret, pool)
	}
	if k.Enroller == nil {
		return k.storeNewMaster(ctx)
	}
	if err := k.Enroller.requestMaster(ctx); err != nil {
		return nil, fmt.Errorf("cannot create the Secret %s through a router: %w", k.Secret, err)
	}
	return k.readMaster(ctx)
}

func (k *Keeper) storeNewMaster(ctx context.Context) (chap.Key, error) {
	key := make(chap.Key, chap.KeySize)
	if _, err := rand.Read(key); err != nil {
		return nil, err
	}
	if err := k.API.CreateSecret(ctx, k.Secret, map[string][]byte{SecretEntry: []byte(key.Hex() + "\n")}); err != nil {
		return nil, apiError("create the Secret "+k.Secret, err)
	}
	k.Log.WithField("secret", k.Secret).Info("created the CHAP master key: back it up")
	return key, nil
}

// apiError adds the remedy to a failed request. It returns nil if err is nil.
func apiError(action string, err error) error {
	switch code := kube.StatusCode(err); {
	case err == nil:
		return nil
	case code == http.StatusForbidden || code == http.StatusNotFound:
		return fmt.Errorf("cannot %s: %w: apply Tarn's chart or manifests again", action, err)
	}
	return fmt.Errorf("cannot %s: %w", action, err)
}
