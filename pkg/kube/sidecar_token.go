package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/atomicfile"
	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/base/retry"

	authenticationv1 "k8s.io/api/authentication/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// A token that names no pod cannot end with one, so its lifetime is short.
	tokenLifetime, tokenRenewal = time.Hour, 10 * time.Minute
	tokenRetry                  = 15 * time.Second
)

// SidecarToken gives the sidecars of a pod another service account than the pod's own. The kubelet can mount
// only the pod's account, so this process requests the token, and the sidecars mount Dir in its place.
type SidecarToken struct {
	API     *Client
	Account string
	Dir     string
}

// Write stores a new token, and the other files that client-go expects.
func (s SidecarToken) Write(ctx context.Context) error {
	reply, err := s.API.Core.ServiceAccounts(s.API.Namespace).CreateToken(ctx, s.Account, &authenticationv1.TokenRequest{
		Spec: authenticationv1.TokenRequestSpec{ExpirationSeconds: new(int64(tokenLifetime.Seconds()))},
	}, metav1.CreateOptions{})
	if err == nil && reply.Status.Token == "" {
		err = errors.New("the response has none")
	}
	if err != nil {
		return fmt.Errorf("cannot request a token of the service account %s: %w", s.Account, err)
	}
	ca, err := os.ReadFile(s.API.config.CAFile)
	if err != nil {
		return err
	}
	for name, text := range map[string]string{"token": reply.Status.Token, "ca.crt": string(ca), "namespace": s.API.Namespace} {
		if err := atomicfile.Replace(filepath.Join(s.Dir, name), []byte(text), 0o640); err != nil {
			return fmt.Errorf("cannot store the sidecars' token: %w", err)
		}
	}
	return nil
}

// Run renews the token until ctx ends.
func (s SidecarToken) Run(ctx context.Context, log logrus.FieldLogger) {
	renewToken(ctx, s.Write, log)
}

func renewToken(ctx context.Context, write func(context.Context) error, log logrus.FieldLogger) {
	var once op.LogOnce
	for pause := time.Duration(0); retry.Sleep(ctx, pause); {
		err := write(ctx)
		if pause = tokenRenewal; err != nil {
			pause = tokenRetry
		}
		if once.IsNewError("token", err) && ctx.Err() == nil {
			log.WithError(err).Error("cannot renew the sidecars' token, will retry")
		}
	}
}
