package lazy

import "testing"

func TestRegexpCompilesOnce(t *testing.T) {
	pattern := Regexp(`^a+$`)
	if first := pattern(); first != pattern() || first.String() != `^a+$` {
		t.Errorf("got %q at %p, and then %p", first, first, pattern())
	}
}

func TestRegexpCompilesAtTheFirstCall(t *testing.T) {
	invalid := Regexp(`(`)
	defer func() {
		if recover() == nil {
			t.Error("an invalid pattern caused no panic")
		}
	}()
	invalid()
}
