package check

import (
	"testing"

	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/volume"
)

func TestEveryProtocolHasChecks(t *testing.T) {
	c := New(config.Default(), nil)
	for i, checks := range c.protocols() {
		name := volume.Protocols()[i]
		if checks == nil || c.readers(volume.IQNScheme{})[name] == nil {
			t.Fatalf("%s lacks its checks or its reader of exports", name)
		}
		if got, want := checks.port(config.Pool{}), volume.ProtocolNamed(name).Port; got != want {
			t.Errorf("%s is checked on port %d, want %d", name, got, want)
		}
	}
}
