package convert

// Kafka Connect's converters write a field's default in place of null, which changes the data. Gregor's keep null in values.
// In keys they do as Kafka Connect does, because a key's bytes decide its partition and which records it replaces.

import "maps"

// These options choose between null and the default.
const (
	replaceNullOption   = "replace.null.with.default"    // JSON and JSON Schema
	ignoreDefaultOption = "ignore.default.for.nullables" // Avro, Protobuf and JSON Schema
)

// replacingNulls returns a configuration that replaces null with the default, unless its own options say otherwise.
func replacingNulls(config map[string]string) map[string]string {
	replacing := map[string]string{ignoreDefaultOption: "false"}
	if exact, _ := boolOption(config, ExactOption, false); !exact { // the converter reports the error
		replacing[replaceNullOption] = "true"
	}
	maps.Copy(replacing, config)
	return replacing
}
