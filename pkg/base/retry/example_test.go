package retry_test

import (
	"context"
	"fmt"
	"time"

	"github.com/tarn-csi/tarn/pkg/base/retry"
)

// The loop's body decides when to stop. If the loop ends by itself, the context has ended.
func ExampleBackoff_Attempts() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	answers := []bool{false, false, false, true}

	for pause := range (retry.Backoff{First: time.Millisecond, Max: 3 * time.Millisecond}).Attempts(ctx) {
		if answers[0] {
			fmt.Println("ready")
			return
		}
		answers = answers[1:]
		fmt.Println("next attempt in", pause)
	}
	fmt.Println("gave up:", ctx.Err())
	// Output:
	// next attempt in 1ms
	// next attempt in 2ms
	// next attempt in 3ms
	// ready
}
