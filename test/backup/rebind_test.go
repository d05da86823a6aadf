//go:build guest && long

package backup

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/tarn-csi/tarn/test/fake/fakekube"
)

// clusterHost is a host whose cluster has claims, but no PersistentVolumes.
type clusterHost struct {
	*host
	cluster fakekube.Cluster
	claims  int
}

// inCluster gives a host a new cluster, from its next restart on.
func inCluster(h *host) *clusterHost {
	c := &clusterHost{host: h}
	c.cluster.PutObject("/api/v1/namespaces", fakekube.Object{Metadata: fakekube.Metadata{Name: "kube-system", UID: "cluster-" + h.pool.Name}})
	h.daemon.Args = append(h.daemon.Args, "--kubeconfig", fakekube.Kubeconfig(h.T, c))
	return c
}

func (h *clusterHost) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasSuffix(r.URL.Path, "/events") {
		fmt.Fprint(w, `{"items":[]}`)
		return
	}
	h.cluster.ServeHTTP(w, r)
}

// claim replaces a claim with rebind, and waits for its volume. It takes the arguments of create.
func (h *clusterHost) claim(name, kind string, sizeBytes int64, parameters ...string) *claim {
	const collection = "/api/v1/namespaces/shop/persistentvolumeclaims"
	h.claims++
	h.cluster.Delete(collection, name)
	h.cluster.PutObject(collection, fakekube.Object{Metadata: fakekube.Metadata{Name: name, UID: fmt.Sprint(h.claims)}})
	c := &claim{host: h.host, name: name, kind: kind}
	patiently.Retry(h, "the claim "+name, func() error {
		return c.provision(fmt.Sprint("pvc-", h.claims), nil, sizeBytes, append([]string{"rebind=true"}, parameters...))
	})
	return c
}

// A thick, encrypted disk with a running clone returns from the trash, grows, is wiped, and is rolled back.
func TestRebindOfADisk(t *testing.T) {
	h := inCluster(newHost(t, newStore(t), "main"))
	h.restart()
	class := []string{"encryption=on", "relock=onUnpublish", "thin=false"}
	disk := h.claim("db", "ext4", 16*mib, class...)
	file := disk.startPod() + "/file"
	check(t, writeAt(file, 0, random(changeBytes)))
	want := h.content(file)
	h.stopPods()
	h.backup("run", 1)

	pod := h.createFrom(disk.source(), "clone", "ext4", 16*mib, withoutBackups()...).startPod()
	disk.remove()
	h.wantText(h.tarn("backup restore shop/db"), "volumeHandle: "+disk.id) // this copy takes the disk's ID
	disk = h.claim("db", "ext4", 32*mib, class...)
	check(t, writeAt(pod+"/file", 0, random(999)))
	h.stopPods()
	file = disk.startPod() + "/file"
	h.wantContent(file, want)
	check(t, os.Remove(file))
	h.stopPods()

	h.tarn("rollback --yes " + disk.id + " " + regexp.MustCompile(`tarn-auto\S+`).FindString(h.tarn("snapshots "+disk.id)))
	disk.wantProperty("volsize", fmt.Sprint(32*mib))
	h.wantContent(disk.startPod()+"/file", want)
}

// The volume's only encryption is that of a parent dataset, which is lost with its host.
func TestRebindWithAnInheritedKey(t *testing.T) {
	h := inCluster(newHost(t, newStore(t)))
	h.daemon.Kill()
	check(t, os.WriteFile(h.pool.Dir+"/key", []byte("a passphrase"), 0o600))
	h.sh("zfs", "destroy", "-r", h.pool.Parent())
	h.sh("zfs", "create", "-o", "encryption=on", "-o", "keyformat=passphrase", "-o", "keylocation=file://"+h.pool.Dir+"/key", h.pool.Parent())
	h.restart()
	want := h.claim("data", "nfs", 8*mib).change()
	h.backup("run", 1)
	h.destroy()

	h = inCluster(newHost(t, h.target, "new"))
	h.restart()
	c := h.claim("data", "nfs", 8*mib, "encryption=on")
	c.wantProperty("encryption", "aes-256-gcm")
	c.publish() // mounts the dataset
	h.wantContent(c.path(), want)
}
