package kubectl

import (
	"fmt"
	"math/big"
	"regexp"
)

var (
	quantityForm = regexp.MustCompile(`^\+?([0-9.]+(?:[eE][-+]?[0-9]{1,2})?)([a-zA-Z]*)$`)
	// quantityUnits has the suffixes of k8s.io/apimachinery/pkg/api/resource. The API server stores 1.1Gi as 1181116006400m.
	quantityUnits = map[string]*big.Rat{
		"m": big.NewRat(1, 1000), "": big.NewRat(1, 1),
		"k": big.NewRat(1e3, 1), "M": big.NewRat(1e6, 1), "G": big.NewRat(1e9, 1), "T": big.NewRat(1e12, 1), "P": big.NewRat(1e15, 1), "E": big.NewRat(1e18, 1),
		"Ki": big.NewRat(1<<10, 1), "Mi": big.NewRat(1<<20, 1), "Gi": big.NewRat(1<<30, 1), "Ti": big.NewRat(1<<40, 1), "Pi": big.NewRat(1<<50, 1), "Ei": big.NewRat(1<<60, 1),
	}
)

// QuantityBytes returns the bytes of a Kubernetes quantity, such as 10Gi or 5e9, rounded up.
func QuantityBytes(quantity string) (int64, error) {
	invalid := fmt.Errorf("%q is not a valid size", quantity)
	parts := quantityForm.FindStringSubmatch(quantity)
	if parts == nil {
		return 0, invalid
	}
	number, isNumber := new(big.Rat).SetString(parts[1])
	unit, isUnit := quantityUnits[parts[2]]
	if !isNumber || !isUnit {
		return 0, invalid
	}
	number.Mul(number, unit)
	whole, rest := new(big.Int).QuoRem(number.Num(), number.Denom(), new(big.Int))
	whole.Add(whole, big.NewInt(int64(rest.Sign())))
	if !whole.IsInt64() {
		return 0, invalid
	}
	return whole.Int64(), nil
}
