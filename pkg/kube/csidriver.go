package kube

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/tarn-csi/tarn/pkg/base/op"
	"github.com/tarn-csi/tarn/pkg/status"

	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
)

const (
	// driverCheckInterval is how often the CSIDriver object is read. The object can be changed
	// or recreated while the driver runs.
	driverCheckInterval = 5 * time.Minute
)

// CompareDriver returns the actual and required value of each field that the driver depends on. The requirements
// depend on whether ephemeral volumes are enabled.
func CompareDriver(s storagev1.CSIDriverSpec, ephemeral bool) []status.DriverField {
	attach, hasPodInfo := ptr.Deref(s.AttachRequired, true), ptr.Deref(s.PodInfoOnMount, false)
	var modes []string
	for _, mode := range slices.Sorted(slices.Values(s.VolumeLifecycleModes)) {
		modes = append(modes, string(mode))
	}
	if len(modes) == 0 {
		modes = []string{"Persistent"} // the API's default
	}
	needed := []string{"Persistent"}
	if ephemeral {
		needed = []string{"Ephemeral", "Persistent"}
	}
	return []status.DriverField{
		{Name: "attachRequired", Has: strconv.FormatBool(attach), Needs: "true"},
		// Ephemeral volumes require podInfoOnMount=true. Otherwise the kubelet does not tell the
		// driver that a volume is ephemeral. If ephemeral volumes are disabled, both true and false
		// are accepted.
		{Name: "podInfoOnMount", Has: strconv.FormatBool(hasPodInfo), Needs: strconv.FormatBool(hasPodInfo || ephemeral)},
		{Name: "requiresRepublish", Has: strconv.FormatBool(ptr.Deref(s.RequiresRepublish, false)), Needs: "false"},
		{Name: "tokenRequests", Has: strconv.Itoa(len(s.TokenRequests)), Needs: "0"},
		{Name: "volumeLifecycleModes", Has: strings.Join(modes, ","), Needs: strings.Join(needed, ",")},
	}
}

// DriverConfig configures a DriverWatcher.
type DriverConfig struct {
	// Driver is the name of the driver and of its CSIDriver object.
	Driver string
	// Ephemeral is true if ephemeral volumes are enabled.
	Ephemeral bool
	API       *Client
	Log       logrus.FieldLogger
}

// DriverWatcher periodically compares the CSIDriver object with the configuration.
type DriverWatcher struct {
	cfg DriverConfig

	mu     sync.Mutex
	fields []status.DriverField
}

// NewDriverWatcher returns a DriverWatcher. Call Run to start it.
func NewDriverWatcher(cfg DriverConfig) *DriverWatcher { return &DriverWatcher{cfg: cfg} }

// Run checks the CSIDriver object immediately and then periodically until ctx is done.
func (w *DriverWatcher) Run(ctx context.Context) {
	op.Every(ctx, driverCheckInterval, func() bool {
		w.check(ctx)
		return true
	})
}

// Fields returns the result of the last check. It does not block. It returns nil if the
// CSIDriver object does not exist or has never been read.
func (w *DriverWatcher) Fields() []status.DriverField {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.fields
}

// check reads the CSIDriver object and logs each new mismatch with the configuration. If the
// request fails, the previous result remains in effect.
func (w *DriverWatcher) check(ctx context.Context) {
	object, err := w.cfg.API.Storage.CSIDrivers().Get(ctx, w.cfg.Driver, metav1.GetOptions{})
	if err != nil && StatusCode(err) != http.StatusNotFound {
		w.cfg.Log.WithError(err).Debug("cannot read the CSIDriver object")
		return
	}
	var now []status.DriverField
	if err == nil {
		now = CompareDriver(object.Spec, w.cfg.Ephemeral)
	}
	before := w.Fields()
	for _, f := range now {
		if !f.IsCompatible() && !slices.Contains(before, f) {
			w.cfg.Log.WithFields(logrus.Fields{"field": f.Name, "has": f.Has, "needs": f.Needs}).Error("CSIDriver object does not match the driver's configuration")
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.fields = now
}
