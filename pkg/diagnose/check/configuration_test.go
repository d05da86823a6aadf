package check

import (
	"context"
	"testing"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/admin"
)

func TestConfiguration(t *testing.T) {
	want(t, Configuration(nil, nil), OK, "the same")
	want(t, Configuration(nil, admin.ErrNotRunning), OK, "not compared")
	want(t, Configuration(nil, context.DeadlineExceeded), Warn, "cannot be compared")
	want(t, Configuration([]string{"kms[local]", "logLevel"}, nil), Warn, "kms[local], logLevel", "systemctl restart tarn")
}

func TestISCSIOutage(t *testing.T) {
	c := newTestChecker(t, nil, nil)
	want(t, c.iscsiOutage(), OK, "1h")
	c.cfg.ISCSIOutage = 2 * time.Minute
	want(t, c.iscsiOutage(), Warn, "after 2m0s", "remove `iscsiOutage`")
}
