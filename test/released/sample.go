package released

import (
	"reflect"
	"strings"
	"time"
)

// Sample returns a value in which no exported field is empty, so that an encoder omits nothing.
// Each list and map has one item, and each string is "*". The type must not contain itself.
func Sample(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	fill(v)
	return v
}

func fill(v reflect.Value) {
	switch t := v.Type(); {
	case t == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.Unix(1, 0)))
	case t.Kind() == reflect.Struct:
		for f, field := range v.Fields() {
			if f.IsExported() || f.Anonymous {
				fill(field)
			}
		}
	case t.Kind() == reflect.Pointer:
		v.Set(Sample(t.Elem()).Addr())
	case t.Kind() == reflect.Slice:
		v.Set(reflect.Append(v, Sample(t.Elem())))
	case t.Kind() == reflect.Map:
		v.Set(reflect.MakeMap(t))
		v.SetMapIndex(Sample(t.Key()), Sample(t.Elem()))
	case t.Kind() == reflect.String:
		v.SetString("*")
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt() || v.CanUint() || v.CanFloat():
		v.Set(reflect.ValueOf(1).Convert(t))
	}
}

// Paths returns the values in decoded JSON or YAML by their paths, such as pools[].name. It includes
// the objects and lists below the root.
func Paths(document any) map[string]any {
	paths := map[string]any{}
	var walk func(path string, v any)
	walk = func(path string, v any) {
		if path != "" {
			paths[strings.TrimPrefix(path, ".")] = v
		}
		switch v := v.(type) {
		case map[string]any:
			for key, value := range v {
				walk(path+"."+key, value)
			}
		case []any:
			for _, item := range v {
				walk(path+"[]", item)
			}
		}
	}
	walk("", document)
	return paths
}
