package worker

// Version 0.10 has changed defaults on which a stored connector may rely, such as whether a sink deletes rows. So a configuration from
// 0.9, or from Kafka Connect, gets the former defaults as explicit options when a worker reads it. Its next change stores them.
//
// Only 0.10 and later write the field "migrated" into a configuration's record. It lists the added options that the user has not
// changed since, so that "gregor apply" can keep them.

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// newDefaultsLevel is the wire.ConnectorLevel of the first workers with the new defaults.
const newDefaultsLevel = 6

// storedConnector is the value of the record with a connector's configuration.
type storedConnector struct {
	Properties map[string]string `json:"properties"`
	Migrated   []string          `json:"migrated"`
}

// withFormerDefaults adds the former default of each option that a configuration leaves unset.
func (o *Options) withFormerDefaults(config map[string]string) storedConnector {
	stored := storedConnector{Properties: maps.Clone(config), Migrated: []string{}}
	for _, option := range options(o.plugin(config)) {
		if option.Former != "" && config[option.Name] == "" {
			stored.Properties[option.Name] = option.Former
			stored.Migrated = append(stored.Migrated, option.Name)
		}
	}
	return stored
}

// forAllWorkers returns a new configuration in a form that all workers run alike. Older ones lack the new defaults.
func (w *Worker) forAllWorkers(ctx context.Context, config map[string]string) (storedConnector, error) {
	stored := storedConnector{Properties: config}
	if !slices.ContainsFunc(options(w.options.plugin(config)), func(o connect.Option) bool { return o.Former != "" }) {
		return stored, nil
	}
	older, err := w.workersBelow(ctx, newDefaultsLevel)
	if err != nil {
		return stored, fmt.Errorf("check the versions of the workers: %w", err)
	}
	if len(older) > 0 {
		stored = w.options.withFormerDefaults(config)
	}
	return stored, nil
}

// replacing returns the value that stores a configuration instead of a connector's present one. c may be nil.
func (s storedConnector) replacing(c *connector) storedConnector {
	migrated := append([]string{}, s.Migrated...)
	if c != nil {
		isChanged := func(name string) bool { return s.Properties[name] != c.config[name] || slices.Contains(migrated, name) }
		migrated = append(migrated, slices.DeleteFunc(slices.Clone(c.migrated), isChanged)...)
	}
	return storedConnector{s.Properties, migrated}
}
