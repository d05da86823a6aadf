package nvme

import (
	"math/rand/v2"
	"net/netip"
	"testing"
)

func checkRoundTrip(t *testing.T, portal netip.AddrPort) {
	if got, err := parseAddress(new(Attacher).options(request{portal: portal})); err != nil || got != portal {
		t.Fatalf("%s became %s, %v", portal, got, err)
	}
}

func TestAddressesSurviveTheKernel(t *testing.T) {
	random := rand.NewChaCha8([32]byte{1})
	for i := range 1000 {
		raw := make([]byte, 4+i%2*12)
		random.Read(raw)
		address, _ := netip.AddrFromSlice(raw)
		checkRoundTrip(t, netip.AddrPortFrom(address, uint16(random.Uint64())))
	}
}

func FuzzParseAddress(f *testing.F) {
	f.Add("traddr=192.0.2.1,trsvcid=4420,src_addr=192.0.2.2")
	f.Fuzz(func(t *testing.T, text string) {
		if portal, err := parseAddress(text); err == nil {
			checkRoundTrip(t, portal)
		}
	})
}

func TestAControllerWhoseNameWasReusedIsNotTouched(t *testing.T) {
	w := newWorld(t, portalA)
	w.attach(nil)
	c := w.all()[0]
	w.write("class/nvme/"+c.name, "subsysnqn", "another volume", "delete_controller", "0")
	must(t, kernelDriver{}.set(c, "delete_controller", "1"))
	if value(attribute(c.dir, "delete_controller")) != "0" {
		t.Error("another volume's controller was deleted")
	}
	if _, err := c.keys(); err == nil {
		t.Error("another volume's keys were read")
	}
}
