package config

import (
	"maps"
	"strings"
)

// situational lists the keys whose default depends on the node or the cluster, so that the value in keys.tsv is a
// choice: a new node takes the next free id, topics get up to three replicas, and a secure node has an authorizer and
// an audit log.
var situational = map[string]bool{"node.id": true, "default.replication.factor": true, "authorizer.class.name": true, "audit.log.max.bytes": true}

// WithoutDefaults returns the keys that differ from their default. Code that asks whether a key is set then gets the
// same answer for a default that is written out as for one that is left out.
func (s Static) WithoutDefaults() Static {
	own := maps.Clone(s)
	maps.DeleteFunc(own, func(name, value string) bool {
		k := BrokerKey(name)
		switch {
		case k == nil:
			return false
		case name == "node.id":
			return strings.TrimSpace(value) == "-1" // Kafka's default
		}
		return !situational[name] && k.Canonical(value) == k.Canonical(k.Default)
	})
	return own
}
