package wire

import (
	"encoding/json"
	"slices"
	"strings"
)

// PreviousGeneration returns the configuration of the generation that a query's rebuild replaces, or nil.
func PreviousGeneration(config map[string]string) (previous map[string]string) {
	_ = json.Unmarshal([]byte(config[QueryPreviousOption]), &previous) // the worker has written it, or else it is empty
	return previous
}

// ServingGeneration returns the configuration of the generation that has written a query's output last.
func ServingGeneration(config map[string]string) map[string]string {
	if previous := PreviousGeneration(config); previous != nil {
		return previous
	}
	return config
}

// QueryApplications returns those of all generations of a query that may have state, each once.
func QueryApplications(config map[string]string) []string {
	all := strings.Fields(config[QueryRetiredOption])
	all = append(all, config[QueryApplicationOption], ServingGeneration(config)[QueryApplicationOption])
	return slices.Compact(slices.Sorted(slices.Values(all)))
}
