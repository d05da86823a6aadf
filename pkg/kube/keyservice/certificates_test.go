package keyservice

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/auth/chap"
	"github.com/tarn-csi/tarn/pkg/base/quiet"
)

// echo is an Authority that returns its arguments, and has removed the node stolen.
type echo struct{}

func (echo) Stamp(context.Context) (string, error) { return "1", nil }

func (echo) DeriveSecret(purpose string) ([]byte, error) { return []byte(purpose), nil }

func (echo) Issue(_ context.Context, role, node string, publicKey []byte, isRepeated bool) ([]byte, error) {
	return fmt.Appendf(nil, `"%s %s %s %t"`, role, node, publicKey, isRepeated), nil
}

func (echo) Admit(_ context.Context, node string) error {
	if node == "stolen" {
		return errors.New("was removed")
	}
	return nil
}

func TestAPodGetsOnlyTheCertificateOfItsAccountAndNode(t *testing.T) {
	k := (&world{}).keeper(t)
	k.Master, k.Authority = make(chap.Key, chap.KeySize), echo{}
	for _, c := range []struct{ account, node, path, want string }{
		{"tarn-node", "a", certificatePath + "?role=node&key=6b", "node a k"},
		{"tarn-node", "a", certificatePath + "?role=holder&key=6b", "node a k"},
		{"tarn-node", "a", certificatePath + "?role=host&key=6b", "token is refused"},
		{"tarn-controller", "a", certificatePath + "?role=host&key=6b", "host a k"},
		{"tarn-controller", "a", keyPath + "?role=host", "token is refused"},
		{"tarn-node", "stolen", certificatePath + "?role=node&key=6b", "was removed"},
		{"tarn-node", "stolen", keyPath, "was removed"},
	} {
		r, w := httptest.NewRequest(http.MethodGet, c.path, nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+strings.NewReplacer("tarn-node", c.account, "worker-1", c.node).Replace(validToken))
		if k.answer(w, r); !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%+v: got %s", c, w.Body)
		}
	}
}

func TestAPodEnrollsAgainAfterAFailureOrANewStamp(t *testing.T) {
	f, _, _ := startWith(t, echo{})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var got []string
	e := Enroller{Dir: f.Dir, Role: certs.Node, Node: f.Node, Log: f.Log, Enroll: func(fetch func([]byte) ([]byte, error)) error {
		identity, err := fetch([]byte("k"))
		switch got = append(got, string(identity)); len(got) {
		case 1:
			return errors.New("the disk is full")
		case 2:
			f.Dir.(fstest.MapFS)[stampFile].Data = []byte("2")
		default:
			cancel()
		}
		return err
	}}
	if e.Run(ctx); !slices.Equal(got, []string{`"node worker-1 k false"`, `"node worker-1 k false"`, `"node worker-1 k true"`}) {
		t.Errorf("the pod got %q", got)
	}
}

// A restore of etcd brings a refused CA, and the newest keys then bring the pod's own stamp back. Only a success ends the
// pod's report of that refusal.
func TestAPodEnrollsAgainIfItsStampReturnsAfterAFailure(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	stamp, calls := &fstest.MapFile{Data: []byte("newer")}, 0
	e := Enroller{Dir: fstest.MapFS{stampFile: stamp}, Log: quiet.Logger(), Enroll: func(func([]byte) ([]byte, error)) error {
		switch calls++; calls {
		case 1:
			stamp.Data = []byte("older")
		case 2:
			stamp.Data = []byte("newer")
			return errors.New("the CA was replaced")
		default:
			cancel()
		}
		return nil
	}}
	if e.Run(ctx); calls != 3 {
		t.Errorf("the pod has enrolled %d times, want 3", calls)
	}
}

func TestOnlyTheFirstHostCreatesTheMasterKey(t *testing.T) {
	w := &world{}
	k := w.keeper(t)
	k.Founder = "nas"
	if _, err := k.obtainMaster(t.Context()); !strings.Contains(message(err), "start or join nas") || w.secret != nil {
		t.Errorf("got %v and the Secret %s", err, w.secret)
	}
}
