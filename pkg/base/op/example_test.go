package op_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/fault"
	"github.com/tarn-csi/tarn/pkg/base/op"
)

// A detached operation outlives its caller, and keeps its lock until it ends.
func ExampleGet() {
	table := op.NewTable()
	expand := table.Runner(op.Spec{What: "expand", Keys: []string{"tank/v"}, Detached: true, Timeout: time.Minute})
	caller, giveUp := context.WithCancel(context.Background())
	finish := make(chan struct{})

	size, err := op.Get(caller, expand, func(context.Context) (int, error) {
		giveUp()
		<-finish
		return 2, nil
	})
	fmt.Println(size, err)

	retry := func(context.Context) (int, error) { return 2, nil }
	_, err = op.Get(context.Background(), expand, retry)
	fmt.Println("busy:", errors.Is(err, fault.Busy))

	close(finish)
	fmt.Println(table.Drain(context.Background()))
	fmt.Println(op.Get(context.Background(), expand, retry))
	// Output:
	// 0 expand is still running, retry: context canceled
	// busy: true
	// <nil>
	// 2 <nil>
}
