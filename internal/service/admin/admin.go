// Package admin inspects and manages a Kafka cluster as a client: topics, partitions, groups, configs, brokers, the
// metadata quorum, reassignments and records.
//
// Client has the tools for topics, configs and records, and a client in a field for each other subject (client.go).
// Every method takes a context first, returns typed results and prints nothing. The package needs only Kafka's
// public protocol, so it works against any Kafka cluster. If an older cluster does not support a request, the fields
// that depend on it are nil, empty or -1. The struct tags on the result types define the JSON that "gregor -o json"
// prints.
//
// The command line, the HTTP gateway, the schema registry and connectors use this package. What every client needs, such
// as connection settings, is in package kit.
package admin

import (
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/service/kit"
)

// TopicPartition and Range are the kit's types, which most methods take or return.
type (
	TopicPartition = kit.TopicPartition
	Range          = kit.Range
)

func partitionSet(partitions []TopicPartition) kadm.TopicsSet {
	set := kadm.TopicsSet{}
	for _, p := range partitions {
		set.Add(p.Topic, p.Partition)
	}
	return set
}
