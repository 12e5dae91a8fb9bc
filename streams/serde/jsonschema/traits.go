package jsonschema

import (
	"reflect"
	"slices"

	"github.com/gregorhq/gregor/streams/serde/internal/gotype"
)

// maxTraitDepth is how deep serde.Format describes the fields of JSON.
const maxTraitDepth = 4

// traits returns the traits for serde.Format of a type, which is itself inside the types of outer.
func (s structs) traits(t reflect.Type, path string, outer []reflect.Type) (traits []string) {
	t = gotype.Pointee(t)
	if decodesItself(t) || len(outer) == maxTraitDepth || slices.Contains(outer, t) {
		return nil
	}
	outer = append(slices.Clip(outer), t)
	add := func(path string, of reflect.Type) {
		if of.Kind() == reflect.Pointer || of.Kind() == reflect.Slice || of.Kind() == reflect.Map || of.Kind() == reflect.Interface {
			traits = append(traits, path+" nullable")
		}
		traits = append(traits, s.traits(of, path, outer)...)
	}
	if t.Kind() == reflect.Slice || t.Kind() == reflect.Array || t.Kind() == reflect.Map {
		add(path+"[]", t.Elem())
	}
	for _, field := range s[t] {
		own := path + "." + field.Name
		if isRequired(field) {
			traits = append(traits, own+" required")
		}
		if isOmitted(field) {
			traits = append(traits, own+" omitted")
		}
		add(own, field.Type)
	}
	return traits
}
