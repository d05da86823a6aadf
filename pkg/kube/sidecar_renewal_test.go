package kube

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/quiet"
)

func TestTheSidecarsTokenOutlastsAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const outageBegins, outageEnds = 2 * time.Hour, 2*time.Hour + 45*time.Minute
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour)
		defer cancel()
		began, issued := time.Now(), time.Now()
		wantValid := func() {
			// client-go reads the file once a minute.
			if age := time.Since(issued); age > tokenLifetime-time.Minute {
				t.Errorf("after %v, the token is %v old", time.Since(began), age)
			}
		}
		renewToken(ctx, func(context.Context) error {
			if at := time.Since(began); at >= outageBegins && at < outageEnds {
				return errors.New("the API server is down")
			}
			wantValid()
			issued = time.Now()
			return nil
		}, quiet.Logger())
		wantValid()
		if ctx.Err() == nil {
			t.Error("the renewal has ended")
		}
	})
}
