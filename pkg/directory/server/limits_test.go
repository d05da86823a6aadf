package server

import (
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func liveBytes() int {
	var memory runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools of buffers
	runtime.ReadMemStats(&memory)
	return int(memory.HeapAlloc)
}

// Each client asks for more until the server ends its stream.
func TestStreamHoldsLittleMemory(t *testing.T) {
	const allowed = 2 << 20
	names := func(round, count, length int) (list string, versions map[string]string) {
		var text strings.Builder
		versions = map[string]string{}
		for i := range count {
			name := fmt.Sprintf("%0*x", length, round*count+i)
			versions[name] = "1"
			text.WriteString(name + " ")
		}
		return text.String(), versions
	}
	for what, grow := range map[string]func(round int) ask{
		"long names":       func(n int) ask { list, _ := names(n, 50<<n, maxNameBytes); return ask{names: list} },
		"short names":      func(n int) ask { list, _ := names(n, 300<<n, 1); return ask{names: list} },
		"repeated names":   func(n int) ask { return ask{names: strings.Repeat("x ", 1000<<n)} },
		"dropped names":    func(n int) ask { list, _ := names(n, 800, 1); return ask{names: list, drop: list} },
		"initial versions": func(n int) ask { _, all := names(n, 1500, 1); return ask{names: "a.nfs", initial: all} },
		"initial flood":    func(n int) ask { _, all := names(n, 20000, 1); return ask{names: "a.nfs", initial: all} },
	} {
		t.Run(what, func(t *testing.T) {
			each(t, []variant{worldVariants[0], deltaVariants[0]}, func(t *testing.T, f *fixture, s *rawStream) {
				before, nonces := liveBytes(), map[string]string{}
				s.send(ask{kind: routes, names: "a.nfs"})
				for round := range 8 {
					for _, kind := range []string{clusters, endpoints, routes, listeners} {
						for len(s.replies) > 0 {
							r := <-s.replies
							nonces[r.url] = r.nonce
						}
						if len(f.Subscribers()) == 0 {
							return
						}
						if grown := liveBytes() - before; grown > allowed {
							t.Fatalf("the stream holds %d bytes", grown)
						}
						a := grow(round)
						a.kind, a.nonce = kind, nonces[f.url(kind)]
						s.send(a)
					}
				}
			})
		})
	}
}

func TestStreamsOfOneAddressAreLimited(t *testing.T) {
	each(t, deltaVariants[:1], func(t *testing.T, f *fixture, first *rawStream) {
		open := func() *rawStream {
			f.conn = f.connect()
			stream := f.open("n")
			_ = stream.stream.SendMsg(f.request(ask{kind: endpoints, names: "a.nfs", node: &core.Node{Id: "n"}})) // next returns the error
			return stream
		}
		first.send(ask{kind: endpoints, names: "a.nfs"})
		for range maxStreamsPerConnection - 1 {
			f.open("n").send(ask{kind: endpoints, names: "a.nfs"})
		}
		for range maxStreamsPerAddress - maxStreamsPerConnection {
			open().expect(endpoints, "a.nfs")
		}
		if err := open().next().err; status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "from this address") {
			t.Fatalf("got %v", err)
		}
		must(t, first.stream.CloseSend())
		synctest.Wait()
		open().expect(endpoints, "a.nfs")
	})
}
