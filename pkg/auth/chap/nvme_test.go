package chap

import "testing"

// Nodes and hosts of different versions must derive the same keys.
func TestNVMeKeysNeverChange(t *testing.T) {
	host, controller := Credentials{"a", "one", "tarn", "two"}.NVMeKeys()
	if host != "DHHC-1:00:fn0KOaMGrnGQloIg9VuawBX6H6fGGPoY82NrXpWTA0thQvNh:" || controller != "DHHC-1:00:a1G6DzLjAwSc1hJDHx/rPdrUcfXVT9ZgcgPDu8SjOuKuQJG4:" {
		t.Errorf("the keys are %s and %s", host, controller)
	}
	if _, controller := (Credentials{User: "a", Password: "one"}).NVMeKeys(); controller != "" {
		t.Errorf("one-way credentials give the controller's key %s", controller)
	}
}
