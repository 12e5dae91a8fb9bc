package avro

import (
	"encoding/json"

	"github.com/gregorhq/gregor/internal/service/schema"
)

// traitsOf returns the traits for serde.Format, with the paths of fieldsOf.
func traitsOf(a *schema.AvroType, path string, seen map[*schema.AvroType]bool) (traits []string) {
	if seen[a] {
		return nil
	}
	seen[a] = true
	if a.Kind() == "array" || a.Kind() == "map" {
		path += "[]"
	}
	for _, inner := range a.Types() {
		traits = append(traits, traitsOf(inner, path, seen)...)
	}
	for _, field := range a.Fields() {
		own := path + "." + field.Name()
		if field.Property("default", new(json.RawMessage)) == 0 {
			traits = append(traits, own+" required")
		}
		var aliases []string
		field.Property("aliases", &aliases)
		for _, alias := range aliases {
			traits = append(traits, own+" alias="+alias)
		}
		traits = append(traits, traitsOf(field.Type(), own, seen)...)
	}
	return traits
}
