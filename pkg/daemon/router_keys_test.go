package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
	"github.com/tarn-csi/tarn/pkg/config"
	"github.com/tarn-csi/tarn/pkg/daemon/assemble"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/pkg/fleet/router/hosts"
	"github.com/tarn-csi/tarn/pkg/kube"
	"github.com/tarn-csi/tarn/test/fake/fakekube"
	"github.com/tarn-csi/tarn/test/poll"
)

func TestFirstPoolWithAKeyConfirmsTheRoutersKey(t *testing.T) {
	keyed := &hosts.Host{Reports: []directory.Report{{Identity: map[string]string{config.IdentityMasterKey: "1"}}}}
	kinds := map[string]hosts.Pool{"down": {}, "nfs": {Host: &hosts.Host{}}, "same": {Host: keyed}, "other": {Host: keyed, KeyErr: errors.New("another key")}}
	for words, want := range map[string]string{
		"same other": "<nil>", "down same": "<nil>", "nfs": "<nil>", "nfs other same": "another key", "down nfs": "has confirmed",
	} {
		var pools []hosts.Pool
		for word := range strings.FieldsSeq(words) {
			pools = append(pools, kinds[word])
		}
		if err := checkRoutedKey(pools); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", words, err, want)
		}
	}
}

func TestRouterPublishesTheAddressOfItsService(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), poll.DefaultLimit)
	defer cancel()
	published := make(chan string, 1)
	account, accountErr := kube.OpenAccount(fakekube.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var patch struct{ Data map[string]string }
		if json.NewDecoder(r.Body).Decode(&patch) == nil {
			published <- patch.Data["addresses"]
			cancel()
		}
		fmt.Fprint(w, "{}")
	})))
	c := config.Default()
	c.Mode, c.MasterKeyFile = config.Router, t.TempDir()+"/master.key"
	_, missingErr := readKeys(c)
	master, createErr := chap.CreateKey(c.MasterKeyFile)
	found, readErr := readKeys(c)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(accountErr, missingErr, createErr, readErr, err); err != nil || found.master.Hex() != master.Hex() {
		t.Fatalf("the router has not read its key file: %v", err)
	}
	c.KeyService.Port = int64(free.Addr().(*net.TCPAddr).Port)
	free.Close()
	d := &daemon{cfg: c, keys: found, hosts: hosts.New(hosts.Config{}), cluster: newCluster(account, c, quiet.Logger())}
	if err := d.keepRouterKeys(ctx); !strings.Contains(fmt.Sprint(err), "--key-service-address") {
		t.Fatalf("without an address: %v", err)
	}
	d.cfg.KeyService.Addresses = []string{"192.0.2.5"}
	d.cfg.StateDir, d.cfg.HostName, d.cfg.Origin.ListsHosts = t.TempDir(), "r", true
	d.cfg.Hosts = config.Hosts{{Name: "a", Address: "127.0.0.1", RouterPort: uint16(c.KeyService.Port), Pools: []config.HostPool{{Name: "tank"}}}}
	_, id, idErr := assemble.Identity(d.cfg)
	if d.member, err = openMembership(d.cfg, id, nil, cancel, quiet.Logger()); errors.Join(idErr, err) != nil {
		t.Fatal(idErr, err)
	}
	d.work.Go(func() error { d.member.holder.Run(ctx); return nil })
	if err := errors.Join(d.keepRouterKeys(ctx), d.work.Wait()); err != nil || len(published) == 0 {
		t.Fatalf("nothing was published: %v", err)
	}
	if got, want := <-published, fmt.Sprint("192.0.2.5:", c.KeyService.Port); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
