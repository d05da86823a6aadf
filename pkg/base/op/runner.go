package op

import "context"

// Runner runs a function as an operation. Like Table.Do, it can return while the function is still
// running. The function must therefore not write to its caller's variables; use Get instead.
type Runner func(ctx context.Context, fn func(context.Context) error) error

// Runner returns a Runner that calls Do with s.
func (t *Table) Runner(s Spec) Runner {
	return func(ctx context.Context, fn func(context.Context) error) error { return t.Do(ctx, s, fn) }
}

// Do runs fn.
func (r Runner) Do(ctx context.Context, fn func(context.Context) error) error { return r(ctx, fn) }

// Get runs fn and returns its result. The result is the zero value after any error.
func Get[T any](ctx context.Context, r Runner, fn func(context.Context) (T, error)) (T, error) {
	var result T
	err := r(ctx, func(ctx context.Context) (err error) {
		result, err = fn(ctx)
		return err
	})
	if err != nil {
		var zero T // fn can still be running, so result must not be read
		return zero, err
	}
	return result, nil
}
