package config

import (
	"maps"
	"strings"
)

// situational lists the keys whose default depends on the node or the cluster, so that the value in keys.tsv is a
// choice: a new node takes the next free id, topics get up to three replicas, a secure node has an authorizer and
// an audit log, and compaction and replication follow the machine.
var situational = map[string]bool{"node.id": true, "default.replication.factor": true, "authorizer.class.name": true, "audit.log.max.bytes": true,
	"log.cleaner.threads": true, "log.cleaner.dedupe.buffer.size": true, "num.replica.fetchers": true}

// WithoutDefaults drops the keys that have their default, where being set at all would make a difference. Ordinary
// keys, of which only the value matters, stay, so that DescribeConfigs shows their source as Kafka does.
func (s Static) WithoutDefaults() Static {
	own := maps.Clone(s)
	maps.DeleteFunc(own, func(name, value string) bool {
		k := BrokerKey(name)
		switch {
		case k == nil || name == "sasl.enabled.mechanisms" && s.UsesKerberos():
			return false
		case name == "node.id":
			return strings.TrimSpace(value) == "-1" // Kafka's default
		}
		ordinary := !k.Null && !k.Ignored && !k.Unsupported && !k.Unlisted && !OfListener(name) && name != "listeners" && name != "broker.id"
		return !ordinary && !situational[name] && k.Canonical(value) == k.Canonical(k.Default)
	})
	return own
}
