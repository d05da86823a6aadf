package admin_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/tarn-csi/tarn/pkg/base/admin"
	"github.com/tarn-csi/tarn/pkg/base/fault"
)

// One constant gives the daemon and the command the same name and types.
func ExampleMethod() {
	const count admin.Method[[]string, admin.Progress, int] = "volumes/count"
	ctx := context.Background()

	// The daemon.
	var handlers admin.Server
	count.Handle(&handlers, func(_ context.Context, volumes []string, report func(admin.Progress)) (int, error) {
		if len(volumes) == 0 {
			return 0, fault.New(fault.Invalid, "no volume is given")
		}
		for i, name := range volumes {
			report(admin.Progress{Done: i + 1, Total: len(volumes), Text: name})
		}
		return len(volumes), nil
	})
	socket := fmt.Sprint("@tarn-example-", os.Getpid()) // an abstract socket needs no file
	listener, err := net.Listen("unix", socket)
	if err != nil {
		fmt.Println(err)
		return
	}
	server := handlers.HTTP(ctx)
	go func() { _ = server.Serve(listener) }()
	defer func() { _ = server.Close() }()

	// The command.
	fmt.Println(count.Call(ctx, socket, []string{"tank/a", "tank/b"}, func(p admin.Progress) {
		fmt.Printf("%d/%d %s\n", p.Done, p.Total, p.Text)
	}))
	_, err = count.Call(ctx, socket, nil, nil)
	fmt.Println(err, errors.Is(err, fault.Invalid))
	// Output:
	// 1/2 tank/a
	// 2/2 tank/b
	// 2 <nil>
	// no volume is given true
}
