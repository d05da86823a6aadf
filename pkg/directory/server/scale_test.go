package server

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"github.com/sirupsen/logrus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/tarn-csi/tarn/pkg/auth/certs"
	"github.com/tarn-csi/tarn/pkg/directory"
	"github.com/tarn-csi/tarn/test/fake/fakeca"
)

// BenchmarkChange measures one change, from Publish to the last ACK. Each
// subscriber has its own mTLS connection and subscribes to all resources.
func BenchmarkChange(b *testing.B) {
	for _, resources := range []int{10, 5000} {
		for _, v := range []variant{deltaVariants[0], worldVariants[0]} {
			b.Run(fmt.Sprintf("%s/%dx500", v.method, resources), func(b *testing.B) { measureChange(b, v, resources, 500) })
		}
	}
}

func measureChange(b *testing.B, v variant, resources, subscribers int) {
	ctx, cancel := context.WithTimeout(b.Context(), 5*time.Minute)
	defer cancel()
	source, log := fakeca.New(b).Source(certs.Host, "a"), logrus.New()
	socket, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	server, listener, done := New(log), &countingListener{Listener: socket}, make(chan error)
	go func() { done <- server.Serve(ctx, listener, source.Server()) }()
	b.Cleanup(func() {
		must(b, <-done)
	})
	var reports []directory.Report
	for i := range resources {
		reports = append(reports, report(fmt.Sprint("pool", i)))
	}
	must(b, server.Publish(reports))

	start := time.Now()
	for i := range subscribers {
		from := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(i>>8), byte(i))}} // the server limits each address
		dial := grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) { return from.DialContext(ctx, "tcp", to) })
		conn, err := grpc.NewClient(socket.Addr().String(), dial, grpc.WithTransportCredentials(credentials.NewTLS(source.Client(""))))
		must(b, err)
		b.Cleanup(func() { must(b, conn.Close()) })
		must(b, acknowledgeAll(ctx, v, conn))
	}
	must(b, server.WaitAcked(ctx, "pool0"))
	joinTime, joinBytes := time.Since(start), listener.bytes.Swap(0)

	next, cpu := directory.Draining, cpuTime(b)
	for b.Loop() {
		reports[0].State, next = next, reports[0].State
		must(b, server.Publish(reports))
		must(b, server.WaitAcked(ctx, "pool0"))
	}
	b.ReportMetric(float64(listener.bytes.Load())/1e3/float64(b.N), "kB/op")
	b.ReportMetric(float64((cpuTime(b)-cpu).Milliseconds())/float64(b.N), "cpu-ms/op")
	b.ReportMetric(joinTime.Seconds(), "join-s")
	b.ReportMetric(float64(joinBytes)/1e6, "join-MB")
	if got := len(server.Subscribers()); got != subscribers {
		b.Fatalf("only %d subscribers are left", got)
	}
	var memory runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&memory)
	b.ReportMetric(float64(memory.HeapAlloc+memory.StackInuse)/1e6, "live-MB")
	b.ReportMetric(float64(memory.Sys)/1e6, "peak-MB")
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// acknowledgeAll subscribes and waits for the first response. A goroutine then acknowledges every response.
func acknowledgeAll(ctx context.Context, v variant, conn *grpc.ClientConn) error {
	stream, err := v.newStream(ctx, conn)
	if err != nil {
		return err
	}
	if err := stream.SendMsg(v.request(ask{kind: endpoints, names: "*", node: &core.Node{Id: "node"}})); err != nil {
		return err
	}
	names := "*"
	if v.isDelta() {
		names = ""
	}
	first := v.read(stream)
	go func(r reply) {
		for r.err == nil && stream.SendMsg(v.request(ask{kind: endpoints, names: names, version: r.version, nonce: r.nonce})) == nil {
			r = v.read(stream)
		}
	}(reply{version: first.version, nonce: first.nonce, err: first.err})
	return first.err
}

// countingListener counts the bytes of its connections in both directions.
type countingListener struct {
	net.Listener
	bytes atomic.Int64
}

func (l *countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return countingConn{conn, &l.bytes}, err
}

type countingConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countingConn) Read(p []byte) (int, error)  { return c.count(c.Conn.Read(p)) }
func (c countingConn) Write(p []byte) (int, error) { return c.count(c.Conn.Write(p)) }

func (c countingConn) count(n int, err error) (int, error) {
	c.bytes.Add(int64(n))
	return n, err
}
